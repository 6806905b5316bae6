import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Message } from "@chainsafe/libp2p-gossipsub";
import { peerIdFromString } from "@libp2p/peer-id";
import t from "tap";
import { freePorts } from "../../../scripts/bench/processes.ts";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { CreatedToken, NodeDetail, NodeView } from "../../../src/api/contract/index.ts";
import { type Gossip, gossipTimings, startGossip } from "../../../src/gossip/index.ts";
import { decodeSync, encodeGossip } from "../../../src/gossip/message.ts";
import { recordSigningBytes } from "../../../src/gossip/record-table.ts";
import { Cell, type NodeId, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { systemClock, systemRandom } from "../../../src/lib/io/system.ts";
import { encodeReport, maxClusterVersion } from "../../../src/model/state/index.ts";
import { joinCluster } from "../../../src/transport/io/join/join.ts";
import {
  type Libp2pNetwork,
  startLibp2pNetwork,
} from "../../../src/transport/io/libp2p-network.ts";
import { loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { createNodeSigner } from "../../../src/transport/io/pki/node-signer.ts";
import { notLong } from "../../tier.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

/** An authenticated member sends forged gossip about another member to a real daemon. */

const stateTopic = "skein/state/1";
const syncProtocol = "/skein/sync/1";
/** How long gossipsub remembers a message to suppress duplicates. */
const seenMs = 120_000;

type Member = {
  readonly id: NodeId;
  readonly network: Libp2pNetwork;
  readonly signer: ReturnType<typeof createNodeSigner>;
  readonly members: Cell<ReadonlySet<NodeId>>;
};

/** Builds a report that is identified by its CPU capacity. */
function report(owner: NodeId, cpuMillis: number): Uint8Array {
  return encodeReport({
    nodeId: owner,
    skeinVersion: "0.1.0",
    runtime: "process",
    runtimeVersion: "1",
    platform: { os: "linux", arch: "x64" },
    capacity: { cpuMillis, memoryBytes: 2 ** 30 },
    httpPort: 0,
    routesIndex: 0,
    appliedIndex: 0,
    tasks: [],
  });
}

t.test("a member that forges another's records", { timeout: 390_000 }, async (t) => {
  const directory = shortDirectory(t);
  const daemon = new DemoNode({
    ...{ name: "n1", address: "127.0.95.1", directory, runtime: "process" },
    flags: ["--timing=lan"],
  });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(async () => {
    await daemon.remove();
  });
  await startCluster([daemon]);
  const { token } = await daemon.json<CreatedToken>("token", "create", "--uses", "3");
  const listed = async () => (await daemon.get<NodeView[]>("/v1/nodes")) ?? [];
  const daemonId = nodeId((await listed())[0]?.id ?? "");
  const capacityOf = async (node: NodeId) =>
    (await daemon.get<NodeDetail>(`/v1/nodes/${node}`))?.cpu.capacityMillis;

  const seed = `${daemon.address}:7946`;
  const ports = await freePorts(3);
  const joinMember = async (name: string, index: number): Promise<Member> => {
    const identity = await loadOrCreateIdentity(mkdtempSync(join(directory, name)));
    const port = ports[index] ?? 0;
    const advertise = `127.0.0.1:${port}`;
    const signal = AbortSignal.timeout(30_000);
    const options = {
      seeds: [seed],
      token,
      name,
      advertise,
      port,
      labels: {},
      rules: maxClusterVersion,
      signal,
    };
    const { credentials } = await joinCluster({ identity, ...options });
    const members = new Cell<ReadonlySet<NodeId>>(new Set([identity.nodeId, daemonId]));
    const network = await startLibp2pNetwork({
      ...{ identity, credentials, members, clock: systemClock, random: systemRandom },
      listen: { host: "127.0.0.1", port },
      addressOf: (node) => (node === daemonId ? seed : undefined),
      logger: silentLogger,
    });
    cleanup.use(network);
    return { id: identity.nodeId, network, signer: createNodeSigner(identity), members };
  };
  const victim = await joinMember("victim", 0);
  const attacker = await joinMember("liar", 1);
  const witness = await joinMember("witness", 2);
  const everybody = new Set([daemonId, victim.id, attacker.id, witness.id]);
  const received: Message[] = [];
  for (const member of [victim, attacker, witness]) {
    member.members.set(everybody);
    if (member !== victim) member.network.subscribe(stateTopic, () => undefined);
  }
  attacker.network.host.services.pubsub.addEventListener("message", ({ detail }) => {
    if (detail.type === "signed" && detail.from.toString() === victim.id) received.push(detail);
  });
  const gossip: Gossip = await startGossip({
    ...{ network: victim.network, signer: victim.signer, admitted: victim.members },
    incarnation: { load: () => 0, save: () => undefined },
    ...{ clock: systemClock, random: systemRandom, logger: silentLogger },
    timing: gossipTimings.lan,
  });
  cleanup.use(gossip);
  const signal = AbortSignal.timeout(300_000);
  const isLinked = async () =>
    [victim, attacker, witness].every(({ network }) => network.connected.get().has(daemonId));
  await until("all are connected with the daemon", isLinked);

  gossip.publish(report(victim.id, 1_111));
  await until("the first record", async () => (await capacityOf(victim.id)) === 1_111);
  await until("the attacker has received it", async () => received.length > 0);
  const recordedAtMs = performance.now();
  gossip.publish(report(victim.id, 2_222));
  await until("the second record", async () => (await capacityOf(victim.id)) === 2_222);

  const exchange = async (member: Member, records: readonly unknown[]) =>
    decodeSync(
      await member.network.request(
        daemonId,
        syncProtocol,
        encodeGossip({ claims: [], digest: [], records } as unknown as Parameters<
          typeof encodeGossip
        >[0]),
        { signal },
      ),
    );
  const own = (member: Member, epoch: number, cpuMillis: number) => {
    const record = { owner: member.id, epoch, version: 1, body: report(member.id, cpuMillis) };
    return { ...record, signature: member.signer.sign(recordSigningBytes(record)) };
  };
  const forged = { owner: victim.id, epoch: 50, version: 1, body: report(victim.id, 6_666) };
  const attackerSignature = attacker.signer.sign(recordSigningBytes(forged));

  await t.test("forged records are rejected over both sync and pubsub", async (t) => {
    const held = (await exchange(attacker, [])).records.find(({ owner }) => owner === victim.id);
    if (held === undefined) throw new Error("the daemon holds the victim's record");
    for (const record of [
      { ...forged, signature: attackerSignature },
      { ...forged, signature: held.signature },
      { ...forged, signature: new Uint8Array(64) },
      { ...forged, signature: new Uint8Array() },
      forged,
      { ...held, epoch: 50 },
      { ...held, version: held.version + 1 },
      { ...held, body: report(victim.id, 6_666), version: held.version + 1 },
    ]) {
      await exchange(attacker, [record]).catch(() => undefined);
      const body = encodeGossip({
        kind: "record",
        record: { signature: attackerSignature, ...record },
      });
      await attacker.network.publish(stateTopic, body);
      // The attacker's own record is accepted, which shows that the forgeries were processed.
      const mark = 3_000 + received.length + Math.floor(performance.now() % 1_000_000);
      await exchange(attacker, [own(attacker, Date.now(), mark)]);
      await until("its own record", async () => (await capacityOf(attacker.id)) === mark);
      t.equal(await capacityOf(victim.id), 2_222);
    }
    const after = (await exchange(attacker, [])).records.find(({ owner }) => owner === victim.id);
    t.strictSame(after, held, "the forgery is not forwarded");
  });

  // test/gossip/replay.test.ts covers this in virtual time on every run.
  const skip = notLong ?? false;
  await t.test(
    "a replay of the victim's two-minute-old message is ignored",
    { skip },
    async (t) => {
      const [first] = received;
      if (first?.type !== "signed") throw new Error("expected a recorded message from the victim");
      const seen = new Promise<void>((resolve) => {
        witness.network.host.services.pubsub.addEventListener("message", ({ detail }) => {
          if (Buffer.from(detail.data).equals(first.data)) resolve();
        });
      });
      await sleep(Math.max(0, recordedAtMs + seenMs + 5_000 - performance.now()));
      const { pubsub } = attacker.network.host.services;
      if (!("sendRpc" in pubsub) || typeof pubsub.sendRpc !== "function")
        throw new Error("pubsub has no sendRpc");
      const seqno = Buffer.alloc(8);
      seqno.writeBigUInt64BE(first.sequenceNumber);
      const { topic, data, signature } = first;
      const from = peerIdFromString(victim.id).toMultihash().bytes;
      const messages = [{ from, topic, data, seqno, signature }];
      pubsub.sendRpc(daemonId, { subscriptions: [], messages });
      const isLate = sleep(10_000, "late", { signal }).catch(() => "late");
      t.equal(await Promise.race([seen, isLate]), undefined, "the daemon forwards it again");
      await sleep(500);
      t.equal(await capacityOf(victim.id), 2_222, "the daemon keeps the newer record");
    },
  );

  await t.test("the victim stays alive and can still publish", async (t) => {
    gossip.publish(report(victim.id, 4_444));
    await until("the third record", async () => (await capacityOf(victim.id)) === 4_444);
    const { status } = (await listed()).find(({ id }) => id === victim.id) ?? {};
    t.equal(status, "ready");
  });
});
