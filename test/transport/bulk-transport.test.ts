import { once } from "node:events";
import type { Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { setImmediate as nextTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import { z } from "zod";
import { whenCell } from "../../src/lib/index.ts";
import { systemClock as clock } from "../../src/lib/io/system.ts";
import { dialBulk } from "../../src/node/dial-bulk.ts";
import {
  blobTransferProtocol,
  downloadBlob,
  serveBlobs,
} from "../../src/transport/blobs/transfer.ts";
import {
  openDuplex,
  type PeerStream,
  serveDuplex,
  serveUnary,
  unaryClient,
  unaryProtocol,
} from "../../src/transport/index.ts";
import { BulkConnection } from "../../src/transport/io/bulk/bulk-connection.ts";
import { BulkPool } from "../../src/transport/io/bulk/bulk-pool.ts";
import {
  type Credentials,
  createClusterCredentials,
} from "../../src/transport/io/pki/credentials.ts";
import { encodeMessage } from "../../src/transport/rpc.ts";
import { describeBlob } from "./blobs/members.ts";
import { issueCredentials, newIdentity, startNodes } from "./real-nodes.ts";

const { signal } = new AbortController();
const data = Buffer.alloc(2 ** 20, "bulk");
const blob = { ...describeBlob(data), offset: 0 };
const silent = { id: "/silent/1", isBulk: true };

/** Starts two connected nodes, of which `b` serves a blob. */
async function startPair(
  t: Test,
  kinds: Parameters<typeof startNodes>[2] = ["outbound-only", "current"],
) {
  const { nodes, relay, ...rest } = await startNodes(t, 2, kinds);
  const [a, b] = nodes.map((network) => ({ network, id: network.self, clock, signal }));
  if (a === undefined || b === undefined) throw new Error("two nodes are needed");
  for (const { connected } of nodes) await whenCell(connected, ({ size }) => size > 0, { signal });
  serveBlobs(async function* () {
    yield data;
  }, b);
  serveDuplex(b, silent, () => new Promise(() => undefined));
  const sockets = (kind: "libp2p" | "tls") =>
    [relay(a.id, b.id), relay(b.id, a.id)].flatMap((each) => each?.accepted[kind] ?? []);
  const download = async () => data.equals(await buffer(downloadBlob(b.id, blob, a)));
  return { a, b, sockets, download, relay, address: relay(a.id, b.id)?.address ?? "", ...rest };
}

function countBytes(sockets: readonly Socket[]): number {
  return sockets.reduce((sum, socket) => sum + socket.bytesRead + socket.bytesWritten, 0);
}

for (const kinds of [
  ["current", "outbound-only"],
  ["outbound-only", "current"],
] as const) {
  t.test(`blobs bypass the shared connection and reuse their own: ${kinds}`, async (t) => {
    const { sockets, download } = await startPair(t, kinds);
    for (let round = 0; round < 3; round += 1) t.ok(await download());
    t.ok(countBytes(sockets("libp2p")) < 50_000);
    t.equal(sockets("tls").length, 1);
  });
}

t.test("after a root is retired, neither side reuses an earlier connection", async (t) => {
  const { a, b, sockets, download } = await startPair(t);
  await download();
  for (const { network } of [a, b]) {
    const before = sockets("tls").length;
    network.forgetCertificates();
    t.ok(await download());
    t.equal(sockets("tls").length, before + 1);
  }
});

t.test("if dials hang in the direction of the shared connection, the other is used", async (t) => {
  const { a, b, relay } = await startPair(t);
  relay(a.id, b.id)?.filter();
  relay(b.id, a.id)?.heal();
  t.ok((await openDuplex(a, silent, b.id, a)).isDedicated);
});

t.test("a bulk request bypasses the shared connection", async (t) => {
  const { a, b, sockets } = await startPair(t);
  const protocol = unaryProtocol({
    id: "/t/1",
    request: z.int(),
    response: z.string(),
    isBulk: true,
  });
  serveUnary(b, protocol, async (length) => "x".repeat(length));
  for (const length of [500_000, 600_000])
    t.equal((await unaryClient(a, protocol)(b.id, length, a)).length, length);
  t.ok(countBytes(sockets("libp2p")) < 50_000);
  t.equal(sockets("tls").length, 1);
});

t.test("a blob is sent without waiting for acknowledgements", async (t) => {
  const { a, b } = await startPair(t);
  const stream = await openDuplex(a, blobTransferProtocol, b.id, a);
  await stream.send(encodeMessage(blob), a);
  t.ok((await buffer(stream.frames())).byteLength > data.byteLength);
  await stream.close();
});

t.test("concurrent streams each have a connection, and an abort ends only its own", async (t) => {
  const { a, b, sockets, download } = await startPair(t, ["current", "outbound-only"]);
  const streams = await Promise.all([1, 2, 3].map(() => openDuplex(a, silent, b.id, a)));
  const downloaded = download();
  for (const stream of streams) stream.abort(new Error("done"));
  t.ok(await downloaded);
  t.equal(sockets("tls").length, 4);
});

t.test("an idle connection that broke is replaced", async (t) => {
  const { sockets, download } = await startPair(t);
  await download();
  for (const socket of sockets("tls")) socket.destroy();
  t.ok(await download());
  t.equal(sockets("tls").length, 2);
});

t.test("a peer without bulk connections is reached on the shared one", async (t) => {
  const { sockets, download } = await startPair(t, ["current", "0.2"]);
  t.ok(await download());
  t.ok(countBytes(sockets("libp2p")) > data.byteLength);
});

t.test("only a member gets a bulk connection, and its removal ends it", async (t) => {
  const { a, b, address, cluster, removed } = await startPair(t);
  const greet = async (credentials: Credentials) => {
    const socket = await dialBulk({ nodeId: b.id, address, credentials, signal });
    const connection = new BulkConnection(socket, b.id);
    await connection.write("client");
    await connection.read("ok");
    return connection;
  };
  const lost = { code: "unreachable" };
  const member = await issueCredentials(cluster, a.id);
  const connection = await greet(member);
  const { nodeId: unknown } = await newIdentity(t);
  await t.rejects(greet(await issueCredentials(cluster, unknown)), lost, "not a member");
  const other = await createClusterCredentials({ clusterId: "c2", self: a.id, nowMs: Date.now() });
  await t.rejects(greet({ ...other, caPem: cluster.caPem }), lost, "another cluster's certificate");
  await t.rejects(
    dialBulk({ nodeId: unknown, address, credentials: member, signal }),
    /not issued for node/,
  );
  removed.set(new Set([a.id]));
  await t.rejects(connection.read("ok"), lost, "the open connection ends");
  await t.rejects(greet(member), lost, "a new one is refused");
});

t.test("the pool bounds its dials, backs off after a failure, and cancels a wait", async (t) => {
  let nowMs = 0;
  let dials = 0;
  const failure = Promise.withResolvers<void>();
  const pool = new BulkPool({
    connect: () => {
      dials += 1;
      return failure.promise;
    },
    clock: { ...clock, monotonic: () => nowMs },
  });
  const waits = Array.from({ length: 100 }, () => pool.take({ signal }));
  const stop = new AbortController();
  const cancelled = pool.take(stop);
  stop.abort();
  t.equal(await cancelled, undefined);
  failure.reject(new Error("refused"));
  await Promise.all(waits);
  await pool.take({ signal });
  t.equal(dials, 16);
  nowMs = 1_000;
  await pool.take({ signal });
  t.equal(dials, 17);
});

t.test("a peer that dials in again has lost its bulk connections too", async (t) => {
  const { a, b, blackhole, download } = await startPair(t);
  const opened = Promise.withResolvers<PeerStream>();
  const protocol = { id: "/follow/1", isBulk: true };
  serveDuplex(b, protocol, async (stream) => opened.resolve(stream));
  await openDuplex(a, protocol, b.id, a);
  const stream = await opened.promise;
  // Otherwise the redial would count as a simultaneous dial.
  for (const { timeline } of b.network.host.getConnections()) timeline.open -= 60_000;
  blackhole(a.id, b.id);
  const redialled = once(b.network.host, "connection:open");
  a.network.drop(b.id);
  await redialled;
  await t.rejects(stream.send(Uint8Array.of(1), b), { code: "unreachable" });
  t.ok(await download());
});

t.test("while dials keep failing, the pool retries without making calls wait", async (t) => {
  let nowMs = 0;
  let dials = 0;
  const pool = new BulkPool({
    connect: () =>
      ++dials <= 2 ? Promise.reject(new Error("lost")) : new Promise(() => undefined),
    clock: { ...clock, monotonic: () => nowMs },
  });
  for (; nowMs < 400_000; nowMs += 100_000)
    t.equal(await Promise.race([pool.take({ signal }), nextTurn("waiting")]), undefined);
  t.equal(dials, 3);
});
