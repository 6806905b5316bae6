import { setTimeout as sleep } from "node:timers/promises";
import { publicKeyToProtobuf } from "@libp2p/crypto/keys";
import type { Connection, StreamMuxer } from "@libp2p/interface";
import { lpStream } from "@libp2p/utils";
import { pack } from "msgpackr";
import t, { type Test } from "tap";
import {
  Cell,
  CodedError,
  type NodeId,
  nodeId,
  seededRandom,
  silentLogger,
} from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { createLibp2pHost } from "../../src/transport/io/libp2p-host.ts";
import { startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { toMultiaddr } from "../../src/transport/io/peer-address.ts";
import { createClusterCredentials } from "../../src/transport/io/pki/credentials.ts";
import { sendUnaryRequest } from "../../src/transport/io/unary-request.ts";
import { unauthenticatedQuotaBytes } from "../../src/transport/io/unauthenticated-peers.ts";
import { newIdentity, startJoinService, startNodes } from "./real-nodes.ts";

const hello = "/skein/hello/1";

async function startAlone(t: Test) {
  const identity = await newIdentity(t);
  const self = identity.nodeId;
  const credentials = await createClusterCredentials({ clusterId: "c1", self, nowMs: Date.now() });
  const network = await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: () => undefined,
    members: new Cell<ReadonlySet<NodeId>>(new Set([self])),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  t.teardown(() => network[Symbol.asyncDispose]());
  const refuse = async () => Promise.reject(new CodedError("token_invalid", "No token."));
  startJoinService(network, { identity, holds: credentials, admit: refuse });
  return { network, clusterPublicKey: credentials.clusterPublicKey };
}

async function startOutsider(t: Test) {
  const identity = await newIdentity(t);
  const host = await createLibp2pHost({ identity, listen: undefined, isAdmitted: () => true });
  t.teardown(() => host.stop());
  return { identity, host };
}

/** Lists a node's protocols with the `ls` command of multistream-select. */
async function protocolsAt(connection: Connection): Promise<readonly string[]> {
  const { muxer } = connection as unknown as { readonly muxer: StreamMuxer };
  const lines = lpStream(await muxer.createStream());
  await lines.write(Buffer.from("/multistream/1.0.0\n"));
  await lines.read();
  await lines.write(Buffer.from("ls\n"));
  const text = Buffer.from((await lines.read()).subarray()).toString("latin1");
  return text.match(/\/[\w./-]+/g) ?? [];
}

/** Encodes a length-delimited protobuf field. */
function field(number: number, bytes: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([(number << 3) | 2]), withLength(bytes)]);
}

function withLength(bytes: Uint8Array): Buffer {
  const { length } = bytes;
  return Buffer.concat([
    Buffer.from(length < 128 ? [length] : [(length & 127) | 128, length >> 7]),
    bytes,
  ]);
}

t.test("an evicted unauthenticated peer is removed from the peer store", async (t) => {
  const { network } = await startAlone(t);
  const { host, identity } = await startOutsider(t);
  await host.unhandle("/ipfs/id/1.0.0");
  await host.handle("/ipfs/id/1.0.0", (stream) => {
    const key = field(1, publicKeyToProtobuf(identity.privateKey.publicKey));
    stream.send(withLength(Buffer.concat([key, field(3, Buffer.alloc(7_900, "x"))])));
    void stream.close();
  });
  const connection = await host.dial(toMultiaddr(`127.0.0.1:${network.listenPort}`));
  const closed = new Promise((resolve) => connection.addEventListener("close", resolve));
  await connection.newStream(hello);
  const others = async () => (await network.host.peerStore.all()).length;
  t.equal(await others(), 1, "libp2p stores any peer that opens a stream");
  const [known] = await network.host.peerStore.all();
  t.strictSame(known?.protocols, [hello], "its identify data is not stored");
  await closed;
  for (let tries = 0; tries < 100 && (await others()) > 0; tries += 1) await sleep(20);
  t.equal(await others(), 0);
});

t.test("an unauthenticated peer is offered only the admission protocols", async (t) => {
  const { network } = await startAlone(t);
  const { host } = await startOutsider(t);
  const connection = await host.dial(toMultiaddr(`127.0.0.1:${network.listenPort}`));
  for (const { type, protocols } of [
    { type: "identify", protocols: ["/ipfs/id/1.0.0"] },
    { type: "ping", protocols: ["/ipfs/ping/1.0.0"] },
    { type: "gossip", protocols: ["/meshsub/1.2.0", "/meshsub/1.1.0"] },
  ]) {
    // With a single protocol, libp2p would skip the negotiation.
    const requested = connection.newStream([...protocols, "/none/1"]);
    await t.rejects(requested, { name: "UnsupportedProtocolError" }, type);
  }
  t.strictSame(await protocolsAt(connection), [hello, "/skein/join/2"]);
  network.certify(nodeId(host.peerId.toString()));
  t.ok(
    (await protocolsAt(connection)).includes("/ipfs/id/1.0.0"),
    "a member is offered all protocols",
  );
});

t.test(
  "an unauthenticated peer that exceeds its quota is disconnected, but a member is not",
  async (t) => {
    const { network } = await startAlone(t);
    const { host } = await startOutsider(t);
    const connection = await host.dial(toMultiaddr(`127.0.0.1:${network.listenPort}`));
    let sent = 0;
    while (connection.status === "open") {
      const stream = await connection.newStream(hello).catch(() => undefined);
      while (stream?.status === "open" && connection.status === "open") {
        sent += 8_192;
        if (!stream.send(new Uint8Array(8_192))) await Promise.race([stream.onDrain(), sleep(10)]);
        await sleep(0);
      }
    }
    t.ok(sent < 2 * unauthenticatedQuotaBytes, `${sent} bytes were sent`);

    const { nodes } = await startNodes(t, 2);
    const [first, second] = nodes;
    if (first === undefined || second === undefined) throw new Error("the test needs two nodes");
    second.handle("/t/1", async (_, body) => body);
    const body = new Uint8Array(2 * unauthenticatedQuotaBytes);
    const { signal } = new AbortController();
    const reply = await first.request(second.self, "/t/1", body, { signal });
    t.equal(reply.length, body.length);
  },
);

t.test("repeated identity queries do not use up the join rate limit", async (t) => {
  const { network, clusterPublicKey } = await startAlone(t);
  const { host } = await startOutsider(t);
  const { signal } = new AbortController();
  const dial = () => host.dial(toMultiaddr(`127.0.0.1:${network.listenPort}`), { force: true });
  const whoAreYou = pack({ kind: "who_are_you" });
  const join = "/skein/join/2";
  for (let requested = 0; requested < 60; requested += 2) {
    const connection = await dial();
    await sendUnaryRequest(connection, join, whoAreYou, signal);
    await sendUnaryRequest(connection, join, whoAreYou, signal);
    connection.abort(new Error("the next one"));
  }
  const connection = await dial();
  const admit = pack({ kind: "admit", sealed: new Uint8Array(100), clusterPublicKey });
  const unsealError = { code: "refused", remoteCode: "refused" };
  await t.rejects(sendUnaryRequest(connection, join, admit, signal), unsealError);
  await sendUnaryRequest(connection, join, whoAreYou, signal);
  await t.rejects(sendUnaryRequest(connection, join, whoAreYou, signal), { code: "unreachable" });
  t.not(connection.status, "open");
});

t.test("a joining node that selects no root is told that it is too old", async (t) => {
  const { network } = await startAlone(t);
  const { host } = await startOutsider(t);
  const connection = await host.dial(toMultiaddr(`127.0.0.1:${network.listenPort}`));
  const admit = pack({ kind: "admit", sealed: new Uint8Array(100) });
  const { signal } = new AbortController();
  await t.rejects(sendUnaryRequest(connection, "/skein/join/2", admit, signal), {
    remoteCode: "invalid",
    message: /older than the cluster's.*Install the version/,
  });
});
