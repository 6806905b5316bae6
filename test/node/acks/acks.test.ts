import t, { type Test } from "tap";
import {
  Cell,
  type NodeId,
  nodeId,
  seededRandom,
  silentLogger,
  type TaskId,
  taskId,
} from "../../../src/lib/index.ts";
import type { ClusterState, Observations, StorageProbe } from "../../../src/model/state/index.ts";
import { startAckLoop } from "../../../src/node/acks/ack-loop.ts";
import { startAcks } from "../../../src/node/acks/start-acks.ts";
import type { ReplicationStatus } from "../../../src/node/acks/upstream.ts";
import { createLagCheck } from "../../../src/node/consensus/log-head.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterOf, task } from "../../builders.ts";
import { hasWhole } from "../../match-whole.ts";
import { reportEntry } from "../../model/state/reports.ts";

const idOf = (number: number) => nodeId(`n${number}`);
const voters = [0, 1, 2].map(idOf);
const stopIndex = 5;
const usage = { cpuMillis: 1, memoryBytes: 1, diskBytes: 1, diskCapacityBytes: 100 };

/** Node 0 leads, and the log followers replicate from the voters 1 and 2 in turn. */
async function startCluster(t: Test, { size = 6 } = {}) {
  const clock = new VirtualClock();
  const hub = createMemoryNetwork();
  const ids = Array.from({ length: size }, (_, number) => idOf(number));
  const state = new Cell<ClusterState>(clusterOf(...ids));
  const observed: Observations = {
    members: new Map(ids.map((id) => [id, { status: "alive", sinceMs: 0 }])),
    reports: new Map(ids.map((id) => reportEntry(id, { routesIndex: 0, usage }))),
  };
  const sent: { from: NodeId; to: NodeId; bytes: number }[] = [];
  const running = new AsyncDisposableStack();
  t.teardown(() => running.disposeAsync());
  const nodes = ids.map((self, number) => {
    const network = hub.join(self);
    const request = network.request.bind(network);
    network.request = (to, protocol, body, options) => {
      sent.push({ from: self, to, bytes: body.length });
      return request(to, protocol, body, options);
    };
    const feeder = voters.includes(self) ? undefined : idOf(1 + (number % 2));
    const parts = {
      self,
      state,
      network,
      clock,
      random: seededRandom(number),
      logger: silentLogger,
      gossiped: new Cell(observed),
      isLeader: new Cell(number === 0),
      log: new Cell<ReplicationStatus>({
        leader: idOf(0),
        term: 1,
        appliedIndex: 1,
        voters,
        learners: [],
        feeder,
      }),
      routesIndex: new Cell(1),
      awaited: new Cell<readonly TaskId[]>([]),
      volumes: new Cell<readonly StorageProbe[]>([]),
      usage: new Cell(usage),
      digest: () => undefined,
    };
    const node = { ...parts, ...running.use(startAcks(parts)) };
    running.use(startAckLoop(node));
    return node;
  });
  await clock.advance(100);
  sent.length = 0;

  function node(number: number) {
    const found = nodes[number];
    if (found === undefined) throw new Error(`There is no node ${number}.`);
    return found;
  }
  return {
    clock,
    hub,
    state,
    nodes,
    node,
    sent,
    reportOf: (number: number, on = 0) => node(on).observations.get().reports.get(idOf(number)),
    isConfirmed: () => node(3).confirmedRoutesIndex.get() === stopIndex,
    /** Stops a task of node 3. All proxies but that of `lagging` drop its route. */
    stopTask: async (lagging?: number) => {
      const stopped = task({ nodeId: idOf(3), desired: "stopped", stoppedAtIndex: stopIndex });
      state.set({ ...state.get(), index: stopIndex, tasks: new Map([[stopped.id, stopped]]) });
      for (const [number, { routesIndex }] of nodes.entries())
        if (number !== lagging) routesIndex.set(stopIndex);
      await clock.advance(100);
    },
    elect: (number: number) => {
      for (const { self, log, isLeader } of nodes) {
        log.set({ ...log.get(), leader: idOf(number), term: log.get().term + 1 });
        isLeader.set(self === idOf(number));
      }
    },
  };
}

t.test("a stop is confirmed as soon as the last live node has dropped the route", async (t) => {
  const { clock, node, stopTask, isConfirmed } = await startCluster(t);
  await stopTask(4);
  await clock.advance(8_000);
  t.equal(isConfirmed(), false);
  node(4).routesIndex.set(stopIndex);
  await clock.advance(0);
  t.equal(isConfirmed(), true);
  t.equal(node(5).confirmedRoutesIndex.get(), 0, "a node that does not wait is not told");
});

t.test("the waiting node's view decides which nodes need not confirm", async (t) => {
  const { clock, node, stopTask, isConfirmed } = await startCluster(t);
  await stopTask(4);
  for (const observer of [0, 3]) {
    const { members, reports } = node(observer).gossiped.get();
    const suspected = new Map(members).set(idOf(4), { status: "suspect", sinceMs: 0 });
    node(observer).gossiped.set({ members: suspected, reports });
    await clock.advance(200);
    t.equal(isConfirmed(), observer === 3);
  }
});

t.test("a node that was skipped must confirm once it is seen alive", async (t) => {
  const { clock, node, stopTask, isConfirmed } = await startCluster(t);
  const observed = node(3).gossiped.get();
  // A daemon that has just started knows no members.
  node(3).gossiped.set({ ...observed, members: new Map() });
  await stopTask(4);
  node(3).gossiped.set(observed);
  await clock.advance(200);
  t.equal(isConfirmed(), false);
  node(4).routesIndex.set(stopIndex);
  await clock.advance(0);
  t.equal(isConfirmed(), true);
});

t.test("a stop costs bytes linear in the nodes, on replication links only", async (t) => {
  const bytesPerNode = async (size: number) => {
    const { clock, sent, stopTask, isConfirmed } = await startCluster(t, { size });
    await stopTask();
    t.equal(isConfirmed(), true);
    await clock.advance(30_000);
    t.equal(new Set(sent.map(({ from, to }) => `${from} ${to}`)).size, size - 1);
    t.equal(sent.filter(({ to }) => to === idOf(0)).length <= 5, true, "the leader gets batches");
    return sent.reduce((sum, { bytes }) => sum + bytes, 0) / size;
  };
  for (const size of [20, 100]) t.ok((await bytesPerNode(size)) < 350, `${size} nodes`);
});

t.test("a new leader gets all acks again, and takes over the wait", async (t) => {
  const { clock, node, stopTask, isConfirmed, elect, reportOf } = await startCluster(t);
  node(5).volumes.set([{ name: "data", isThere: false }]);
  await stopTask(4);
  elect(1);
  node(4).routesIndex.set(stopIndex);
  await clock.advance(500);
  t.equal(isConfirmed(), true);
  t.strictSame(reportOf(5, 1)?.volumes, node(5).volumes.get());
  t.equal(node(0).observations.get(), node(0).gossiped.get(), "the old leader drops its acks");
});

t.test("an ack that a relay cannot deliver is repeated through the next source", async (t) => {
  const { clock, hub, node, stopTask, isConfirmed } = await startCluster(t);
  hub.cut(idOf(1), idOf(0));
  await stopTask();
  t.equal(isConfirmed(), false);
  node(1).log.set({ ...node(1).log.get(), feeder: idOf(2) });
  await clock.advance(1_000);
  t.equal(isConfirmed(), true);
});

t.test(
  "entries that no node waits for share one ack, and a serving task has its own",
  async (t) => {
    const { clock, node, sent, reportOf } = await startCluster(t);
    node(1).awaited.set([taskId("new")]);
    for (let index = 2; index <= 20; index += 1) {
      node(1).routesIndex.set(index);
      await clock.advance(100);
    }
    await clock.advance(10_000);
    t.equal(sent.length, 1);
    hasWhole(t, reportOf(1), { routesIndex: 20, awaited: ["new"] });
    node(1).awaited.set([]);
    await clock.advance(0);
    t.strictSame(reportOf(1)?.awaited, []);
  },
);

t.test("missing storage is sent once, and yields to gossiped storage", async (t) => {
  const { clock, node, sent, stopTask, reportOf } = await startCluster(t);
  const probes = Array.from({ length: 100 }, (_, i) => ({
    name: `/srv/data/${100 + i}`,
    isThere: false,
  }));
  node(4).volumes.set(probes);
  await clock.advance(0);
  sent.length = 0;
  await stopTask();
  t.ok(sent.every(({ bytes }) => bytes < 700));
  t.strictSame(reportOf(4)?.volumes, probes);
  const { members, reports } = node(0).gossiped.get();
  const found = { name: "/srv/data/100", isThere: true };
  node(0).gossiped.set({
    members,
    reports: new Map([...reports, reportEntry("n4", { volumes: [found] })]),
  });
  t.strictSame(reportOf(4)?.volumes, probes.with(0, found));
});

t.test("a late ack is ignored, unless it is from a restarted daemon", async (t) => {
  const { node, reportOf } = await startCluster(t);
  for (const [session, sequence, routesIndex, expected] of [
    [1, 2, 9, 9],
    [1, 1, 8, 9],
    [2, 1, 0, 0],
  ] as const) {
    const fields = { routesIndex, awaited: [], logIndex: 9 };
    await node(1).deliverAcks(
      [{ node: idOf(4), session, sequence, fields }],
      new AbortController(),
    );
    t.equal(reportOf(4)?.routesIndex, expected);
  }
});

t.test("the leader notices a node whose log stays behind", async (t) => {
  const { clock, state, nodes, node } = await startCluster(t);
  const isLagging = createLagCheck(node(0));
  state.set({ ...state.get(), index: 2 });
  t.equal(isLagging(), false, "the entry is new");
  for (const applied of [nodes.slice(0, -1), nodes]) {
    for (const { log } of applied) log.set({ ...log.get(), appliedIndex: 2 });
    await clock.advance(5_000);
    t.equal(isLagging(), applied !== nodes);
  }
});

t.test("any node gets the current load from the leader, or else the gossiped one", async (t) => {
  const { clock, hub, node } = await startCluster(t);
  const read = async () =>
    (await node(3).observeWithLoad(new AbortController())).reports.get(idOf(4))?.usage;
  node(4).usage.set({ ...usage, cpuMillis: 900, memoryBytes: 70 });
  await clock.advance(3_000);
  t.strictSame(await read(), node(4).usage.get());
  hub.cut(idOf(2), idOf(0));
  t.strictSame(await read(), usage);
});

t.test("entries that advance only the log index wake nobody on the leader", async (t) => {
  const { clock, node, nodes, reportOf } = await startCluster(t);
  let wakeups = 0;
  node(0).observations.subscribe(() => {
    wakeups += 1;
  });
  for (const { log } of nodes) log.set({ ...log.get(), appliedIndex: 9 });
  await clock.advance(4_000);
  t.strictSame([reportOf(4)?.logIndex, wakeups], [9, 0]);
  node(4).routesIndex.set(9);
  await clock.advance(4_000);
  t.equal(wakeups, 1);
});
