import t, { type Test } from "tap";
import { Cell, CodedError, nodeId, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { DiskCheck } from "../../../src/node/identity/stale-disk/disk-check.ts";
import {
  emptyHistory,
  lacksGeneration,
  withNextGeneration,
} from "../../../src/node/identity/stale-disk/generation.ts";
import {
  GenerationStore,
  noGenerations,
  type StoredGenerations,
} from "../../../src/node/identity/stale-disk/generation-store.ts";
import { gateBarrier } from "../../../src/node/identity/stale-disk/raft-gates.ts";
import { createMemoryNetwork } from "../../../src/transport/memory-network.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterOf } from "../../builders.ts";

const { signal } = new AbortController();

type Disk = { content: StoredGenerations; isFull?: boolean };

function createCluster(t: Test, ...names: readonly string[]) {
  const clock = new VirtualClock();
  const hub = createMemoryNetwork();
  const state = new Cell(clusterOf(...names));
  const random = seededRandom(1);
  const start = (name: string, disk: Disk = { content: noGenerations }) => {
    const self = nodeId(name);
    const network = hub.join(self);
    const evidence: string[] = [];
    const save = async (content: StoredGenerations) => {
      if (disk.isFull) throw new Error("no space left on device");
      disk.content = content;
    };
    const check = new DiskCheck({
      ...{ self, network, state, clock, random, logger: silentLogger },
      file: { load: () => disk.content, save },
      isOriginalRunning: async () => false,
      onStale: (text) => evidence.push(text),
    });
    check.start(() => names.map(nodeId));
    const stop = async () => {
      await check[Symbol.asyncDispose]();
      await network[Symbol.asyncDispose]();
    };
    t.teardown(() => check[Symbol.asyncDispose]());
    return { check, disk, evidence, stop };
  };
  return { clock, hub, start };
}

/** `a` and `b` run, and `b` stops some time after a snapshot of its disk was taken. */
async function runPastSnapshot(t: Test) {
  const cluster = createCluster(t, "a", "b");
  const [a, b] = [cluster.start("a"), cluster.start("b")];
  await cluster.clock.advance(5_000);
  const snapshot = { ...b.disk };
  await cluster.clock.advance(10_000);
  await b.stop();
  return { ...cluster, a, snapshot, current: b.disk };
}

t.test(
  "a snapshot stands back, and its peer knows why until the current disk returns",
  async (t) => {
    const { clock, start, a, snapshot, current } = await runPastSnapshot(t);
    const reverted = start("b", snapshot);
    await clock.advance(100);
    t.strictSame(reverted.evidence, ["a has seen a later state of it"]);
    await t.rejects(reverted.check.clear(nodeId("a")), { code: "stale_disk" });
    t.strictSame(a.check.stalePeers.get(), ["b"]);
    await reverted.stop();
    const original = start("b", current);
    await clock.advance(100);
    t.strictSame(original.evidence, []);
    t.strictSame(a.check.stalePeers.get(), []);
  },
);

t.test("a stale node passes no read barrier, even as the only voter", async (t) => {
  const { start, snapshot } = await runPastSnapshot(t);
  const barrier = gateBarrier({ barrier: async () => 1 }, start("b", snapshot).check);
  await t.rejects(barrier({ signal }), { code: "stale_disk" });
});

t.test("a snapshot that runs unplugged for long does not overtake the record", async (t) => {
  const { clock, hub, start, snapshot } = await runPastSnapshot(t);
  hub.cut(nodeId("a"), nodeId("b"));
  const reverted = start("b", snapshot);
  const { count } = snapshot.content.own;
  await clock.advance(300_000);
  await t.resolves(reverted.check.whenChecked({ signal }), "it may act without a peer");
  t.equal(snapshot.content.own.count, count);
  hub.heal(nodeId("a"), nodeId("b"));
  await clock.advance(100);
  t.equal(reverted.evidence.length, 1);
});

t.test("a peer remembers the generation across its own restart", async (t) => {
  const { clock, start, a, snapshot } = await runPastSnapshot(t);
  await a.stop();
  start("a", a.disk);
  const reverted = start("b", snapshot);
  await clock.advance(100);
  t.equal(reverted.evidence.length, 1);
});

t.test("a node whose disk took no writes starts again as it is", async (t) => {
  const { clock, start, current } = await runPastSnapshot(t);
  current.isFull = true;
  const full = start("b", current);
  await clock.advance(60_000);
  await full.stop();
  const again = start("b", current);
  await clock.advance(100);
  t.strictSame(again.evidence, []);
});

t.test("an unsupported daemon is cleared, so that it gets the log", async (t) => {
  const { clock, hub, start } = createCluster(t, "a", "b");
  hub.join(nodeId("a"));
  const b = start("b");
  await clock.advance(60_000);
  t.ok(b.check.isCleared(nodeId("a")));
  t.strictSame(b.evidence, []);
});

t.test("a single node needs no peer, and writes nothing", async (t) => {
  const { clock, start } = createCluster(t, "a");
  const a = start("a");
  await a.check.whenChecked({ signal });
  await clock.advance(60_000);
  t.equal(a.disk.content, noGenerations);
});

t.test("of Raft's failures, only lost entries make a node stand back", async (t) => {
  const a = createCluster(t, "a").start("a");
  t.notOk(a.check.explainsRaftFailure(new CodedError("storage_failed", "disk error")));
  t.strictSame(a.evidence, []);
  t.ok(a.check.explainsRaftFailure(new CodedError("entries_lost", "a short log")));
  t.equal(a.evidence.length, 1);
  a.check.explainsRaftFailure(new CodedError("entries_lost", "a short log"));
  t.equal(a.evidence.length, 1, "it stands back only once");
});

for (const [diskName, isStale] of [
  ["snapshot", true],
  ["current", false],
] as const) {
  t.test(`a removed node that rejoins learns that its ${diskName} disk is that`, async (t) => {
    const cluster = await runPastSnapshot(t);
    const former = { nodeId: nodeId("b"), history: cluster[diskName].content.own, isStale: false };
    cluster.hub.cut(nodeId("a"), nodeId("c"));
    const { check } = cluster.start("c", { content: { ...noGenerations, former: [former] } });
    const ask = () => check.wasFormerDiskStale(former.nodeId, { signal });
    await t.rejects(ask(), { code: "unreachable" }, "silence confirms nothing");
    cluster.hub.heal(nodeId("a"), nodeId("c"));
    t.equal(await ask(), isStale);
    t.equal(await check.wasEverStale({ signal }), isStale);
  });
}

t.test(
  "a disk that was marked as stale before its rejoin stays so, whatever peers know",
  async (t) => {
    const { start } = createCluster(t, "a", "c");
    start("a");
    const former = { nodeId: nodeId("b"), history: emptyHistory, isStale: true };
    const { check } = start("c", { content: { ...noGenerations, former: [former] } });
    t.equal(await check.wasFormerDiskStale(former.nodeId, { signal }), true);
    t.equal(
      await check.wasFormerDiskStale(nodeId("a"), { signal }),
      false,
      "it never was that node",
    );
  },
);

t.test("a copy cannot replace the generation that a peer has recorded", async (t) => {
  const store = new GenerationStore({ load: () => noGenerations, save: async () => undefined });
  const [peer, original] = [nodeId("b"), { run: "original", count: 5 }];
  store.recordPeer(peer, original);
  store.markPeerStale(peer);
  store.recordPeer(peer, { run: "copy", count: 4 });
  t.strictSame(store.generationOf(peer), original, "not with a lower count");
  t.strictSame(store.stalePeers, [peer]);
  store.recordPeer(peer, { run: "copy", count: 5 });
  t.strictSame(store.generationOf(peer), original, "nor with the same");
});

t.test("a long run does not push earlier runs out of a history", async (t) => {
  const runs = ["r1", ...Array.from({ length: 200 }, () => "r2")];
  const history = runs.reduce(withNextGeneration, emptyHistory);
  t.ok(lacksGeneration(history, { run: "r1", count: 2 }));
});

t.test("a history lacks the generations of another copy, and only those", async (t) => {
  const history = ["r1", "r1", "r2"].reduce(withNextGeneration, emptyHistory);
  t.notOk(lacksGeneration(history, { run: "r1", count: 2 }), "an earlier run");
  t.notOk(lacksGeneration(history, { run: "r2", count: 3 }), "the present one");
  t.ok(lacksGeneration(history, { run: "r2", count: 4 }), "a later count");
  t.ok(lacksGeneration(history, { run: "r1", count: 3 }), "the original went on in its run");
  const restarts = Array.from({ length: 200 }, (_, run) => `restart ${run}`);
  const long = restarts.reduce(withNextGeneration, history);
  t.notOk(lacksGeneration(long, { run: "r1", count: 2 }), "a run that is forgotten");
});
