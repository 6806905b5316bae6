import t from "tap";
import { createPatch } from "../../../src/gossip/patch.ts";
import { Cell, nodeId, taskId } from "../../../src/lib/index.ts";
import {
  type ClusterState,
  decodeReport,
  emptyClusterState,
  type HostUsage,
  type NodeReport,
  type PortProblem,
  type StorageProbe,
  type TaskStatus,
} from "../../../src/model/state/index.ts";
import { startReportLoop } from "../../../src/node/report/report-loop.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { task } from "../../builders.ts";
import { scaledTo } from "../../features/autoscale/services.ts";
import { matchWhole } from "../../match-whole.ts";
import { uncoded } from "../../model/reasons/uncoded.ts";

const status: TaskStatus = {
  taskId: taskId("t1"),
  phase: "running",
  health: "none",
  restarts: 0,
  endpoints: [],
  hostPorts: [],
  message: "",
  sinceMs: 0,
};

/**
 * Starts a report loop whose agent has not listed its containers yet, and records what it
 * publishes.
 */
function startDaemon(usage = new Cell<HostUsage | undefined>(undefined)) {
  const clock = new VirtualClock();
  const state = new Cell<ClusterState>({ ...emptyClusterState, index: 7 });
  const routesIndex = new Cell(0);
  const log = new Cell({ appliedIndex: 7 });
  const volumes = new Cell<readonly StorageProbe[]>([]);
  const replication = new Cell<NodeReport["replication"]>(undefined);
  const isLogPositionNeeded = new Cell(false);
  const statuses = new Cell<readonly TaskStatus[]>([]);
  const hasListed = new Cell(false);
  const isEngineSilent = new Cell(false);
  const portProblems = new Cell<readonly PortProblem[]>([]);
  const warnings: string[] = [];
  const published: Uint8Array[] = [];
  const loop = startReportLoop({
    self: nodeId("n1"),
    fixed: {
      skeinVersion: "0.1.0",
      runtime: "memory",
      runtimeVersion: "",
      platform: { os: "linux", arch: "amd64" },
      capacity: { cpuMillis: 1, memoryBytes: 1 },
      httpPort: 80,
    },
    state,
    statuses,
    hasListed,
    isEngineSilent,
    routesIndex,
    awaited: new Cell([]),
    log,
    replication,
    volumes,
    isLogPositionNeeded: () => isLogPositionNeeded.get(),
    usage,
    images: new Cell([]),
    isDialOutOnly: new Cell(false),
    portProblems,
    portAddresses: new Cell(undefined),
    warnings: () => warnings.map(uncoded),
    digest: () => ({ index: state.get().index, value: 1 }),
    eventsHead: new Cell(0),
    pending: new Cell(new Map()),
    publish: (body) => published.push(body),
    clock,
  });
  const last = () => decodeReport(published.at(-1) ?? new Uint8Array(), "n1");
  const problems = { portProblems, warnings };
  /** Applies a log entry, and confirms its routes. */
  const commit = (change: Partial<ClusterState>) => {
    const index = state.get().index + 1;
    state.set({ ...state.get(), ...change, index });
    log.set({ appliedIndex: index });
    routesIndex.set(index);
  };
  return {
    commit,
    replication,
    volumes,
    isLogPositionNeeded,
    clock,
    state,
    statuses,
    hasListed,
    isEngineSilent,
    problems,
    published,
    last,
    loop,
  };
}

t.test("publishes nothing before the first container listing", async (t) => {
  const { clock, state, statuses, hasListed, isEngineSilent, published, last, loop } =
    startDaemon();
  t.teardown(() => loop[Symbol.dispose]());
  await clock.advance(20_000);
  state.set({ ...state.get(), index: 8 });
  await clock.advance(100);
  t.equal(published.length, 0, "an empty task list would mean that they have exited");
  statuses.set([status]);
  hasListed.set(true);
  await clock.advance(100);
  t.equal(published.length, 1);
  matchWhole(t, last(), { appliedIndex: 8, tasks: [{ taskId: "t1", phase: "running" }] });
  isEngineSilent.set(true);
  await clock.advance(100);
  t.match(
    last(),
    { isEngineSilent: true },
    "an engine outage is published immediately, since it affects placement",
  );
});

t.test("reports an engine that is down from the start, without a listing", async (t) => {
  const { clock, isEngineSilent, last, loop } = startDaemon();
  t.teardown(() => loop[Symbol.dispose]());
  isEngineSilent.set(true);
  await clock.advance(100);
  matchWhole(t, last(), { isEngineSilent: true, tasks: [] });
});

t.test("publishes a new pool immediately, and its lag periodically as a small delta", async (t) => {
  const { clock, replication, hasListed, published, last, loop } = startDaemon();
  t.teardown(() => loop[Symbol.dispose]());
  const withLag = (lagMs: number) => ({
    freeBytes: 1,
    pools: [
      {
        group: "g",
        sizeBytes: 2,
        usedBytes: 1,
        error: undefined,
        standbys: [{ node: nodeId("n2"), lagMs }],
      },
    ],
  });
  hasListed.set(true);
  await clock.advance(100);
  for (const lagMs of [1_000, 2_000]) {
    replication.set(withLag(lagMs));
    await clock.advance(100);
    t.same(last()?.replication, withLag(1_000));
  }
  await clock.advance(5_000);
  t.same(last()?.replication, withLag(2_000));
  const [before = new Uint8Array(), after = before] = published.slice(-2);
  const inserted = createPatch(before, after).filter((each) => each instanceof Uint8Array);
  t.ok(Buffer.concat(inserted).length < after.length / 4);
});

t.test("delays start progress, but publishes a running task immediately", async (t) => {
  const { clock, statuses, hasListed, published, last, loop } = startDaemon();
  t.teardown(() => loop[Symbol.dispose]());
  hasListed.set(true);
  await clock.advance(100);
  const before = published.length;
  statuses.set([{ ...status, phase: "preparing" }]);
  await clock.advance(100);
  statuses.set([{ ...status, phase: "starting" }]);
  await clock.advance(100);
  t.equal(published.length, before);
  statuses.set([status]);
  await clock.advance(100);
  t.equal(published.length, before + 1, "a quick start causes one report");
  matchWhole(t, last(), { tasks: [{ phase: "running" }] });
  await clock.advance(1_000);
  t.equal(published.length, before + 1, "and nothing after it");
  statuses.set([{ ...status, phase: "preparing" }]);
  await clock.advance(100);
  matchWhole(
    t,
    last(),
    { tasks: [{ phase: "preparing" }] },
    "a task that stops serving is published immediately",
  );
  statuses.set([{ ...status, phase: "starting" }]);
  await clock.advance(1_000);
  matchWhole(t, last(), { tasks: [{ phase: "starting" }] }, "a slow start's progress is published");
  statuses.set([]);
  await clock.advance(100);
  t.strictSame(last()?.tasks, [], "a removal is published immediately");
});

t.test("progress waits longer while the tasks of many nodes change", async (t) => {
  const { clock, commit, statuses, hasListed, published, last, loop } = startDaemon();
  t.teardown(() => loop[Symbol.dispose]());
  hasListed.set(true);
  await clock.advance(100);
  const tasks = Array.from({ length: 60 }, (_, index) =>
    task({ id: taskId(`t${index + 1}`), nodeId: nodeId(`n${index + 1}`) }),
  );
  commit({ tasks: new Map(tasks.map((each) => [each.id, each])) });
  const before = published.length;
  statuses.set([{ ...status, phase: "preparing" }]);
  await clock.advance(8_000);
  t.equal(published.length, before);
  await clock.advance(1_100);
  matchWhole(t, last(), { tasks: [{ phase: "preparing" }] });
  statuses.set([status]);
  await clock.advance(100);
  matchWhole(t, last(), { tasks: [{ phase: "running" }] }, "a running task does not wait");

  await clock.advance(60_000);
  statuses.set([status, { ...status, taskId: taskId("later"), phase: "preparing" }]);
  await clock.advance(600);
  t.equal(last()?.tasks.length, 2, "the delay is short again after the rollout");
});

t.test("publishes warnings and port problems, and clears them when resolved", async (t) => {
  const { clock, hasListed, problems, last, loop } = startDaemon();
  t.teardown(() => loop[Symbol.dispose]());
  hasListed.set(true);
  await clock.advance(100);
  const taken = { port: 8080, ...uncoded("Port 8080 is taken.") };
  problems.portProblems.set([taken]);
  await clock.advance(100);
  t.strictSame(last()?.portProblems, [taken], "a port problem is published immediately");
  problems.warnings.push("x".repeat(3_000));
  await clock.advance(6_000);
  t.strictSame(last()?.warnings, [uncoded("x".repeat(500))]);
  problems.warnings.pop();
  problems.portProblems.set([]);
  await clock.advance(6_000);
  t.equal(last()?.portProblems, undefined);
  t.equal(last()?.warnings, undefined);
});

t.test("the first replica after scaling from zero is published without delay", async (t) => {
  for (const [replicas, expected] of [
    [1, 1],
    [2, 0],
  ] as const) {
    const { clock, state, statuses, hasListed, published, loop } = startDaemon();
    t.teardown(() => loop[Symbol.dispose]());
    const only = task({ id: status.taskId });
    state.set({ ...scaledTo(replicas), tasks: new Map([[only.id, only]]) });
    hasListed.set(true);
    await clock.advance(100);
    published.length = 0;
    statuses.set([status]);
    t.equal(published.length, expected, `with ${replicas} replicas`);
    await clock.advance(100);
    t.equal(published.length, 1, "and once only");
  }
});

for (const [tasks, reports] of [
  [10, 24],
  [120, 4],
  [1_000, 2],
] as const) {
  t.test(
    `with ${tasks} tasks, disk usage changes alone are published ${reports} times in 2 minutes`,
    async (t) => {
      const usage = new Cell<HostUsage | undefined>(undefined);
      const { clock, statuses, hasListed, problems, published, last, loop } = startDaemon(usage);
      using _ = loop;
      const use = async (percent: number) => {
        usage.set({ cpuMillis: 1, memoryBytes: 1, diskBytes: percent, diskCapacityBytes: 100 });
        await clock.advance(5_000);
      };
      statuses.set(
        Array.from({ length: tasks }, (_, i) => ({ ...status, taskId: taskId(`t${i}`) })),
      );
      hasListed.set(true);
      await clock.advance(100);
      await use(80);
      t.equal(last()?.usage?.diskBytes, 80, "the first measurement is not delayed");
      published.length = 0;
      for (let round = 0; round < 24; round += 1) await use(2 * round);
      t.equal(published.length, reports);
      problems.warnings.push("The disk is full.");
      await use(77);
      t.match(
        last(),
        { warnings: problems.warnings.map(uncoded), usage: { diskBytes: 77 } },
        "nor is a report with other changes",
      );
    },
  );
}

t.test("warnings and disk alerts are published within a second", async (t) => {
  const disk = { cpuMillis: 1, memoryBytes: 1, diskBytes: 1, diskCapacityBytes: 100 };
  const usage = new Cell<HostUsage | undefined>(disk);
  const { clock, hasListed, problems, published, last, loop } = startDaemon(usage);
  using _ = loop;
  hasListed.set(true);
  await clock.advance(100);
  for (const warnings of [["it does not reach n2"], ["it does not reach n3"], []]) {
    problems.warnings.splice(0, 1, ...warnings);
    await clock.advance(1_000);
    t.strictSame(last()?.warnings ?? [], warnings.map(uncoded));
  }
  for (const diskBytes of [90, 95, 89]) {
    usage.set({ ...disk, diskBytes });
    await clock.advance(1_000);
    t.equal(last()?.usage?.diskBytes, diskBytes);
  }
  await clock.advance(60_000);
  t.equal(published.length, 7, "and nothing is sent twice");
});

/** A daemon at log index 8 that has published its first report. */
async function startPublished(statuses: readonly TaskStatus[] = []) {
  const daemon = startDaemon();
  daemon.commit({});
  daemon.statuses.set(statuses);
  daemon.hasListed.set(true);
  await daemon.clock.advance(100);
  daemon.published.length = 0;
  return { ...daemon, ...daemon.loop };
}

function stopOn(node: string): Partial<ClusterState> {
  const stopped = task({
    id: status.taskId,
    nodeId: nodeId(node),
    desired: "stopped",
    stoppedAtIndex: 9,
  });
  return { tasks: new Map([[stopped.id, stopped]]) };
}

t.test("log entries about other nodes cause no report, unless a fault needs one", async (t) => {
  using daemon = await startPublished();
  daemon.commit(stopOn("n2"));
  daemon.volumes.set([{ name: "data", isThere: false }]);
  await daemon.clock.advance(600_000);
  t.equal(daemon.published.length, 0);
  daemon.isLogPositionNeeded.set(true);
  await daemon.clock.advance(60_000);
  t.equal(daemon.published.length, 1);
  t.has(daemon.last(), { logIndex: 9, digest: { index: 9 } });
});

t.test("a quick stop of a local task causes one report", async (t) => {
  using daemon = await startPublished([status]);
  daemon.commit(stopOn("n1"));
  daemon.statuses.set([{ ...status, phase: "stopping" }]);
  await daemon.clock.advance(100);
  daemon.statuses.set([]);
  await daemon.clock.advance(100);
  matchWhole(t, daemon.last(), { appliedIndex: 9, tasks: [] });
  daemon.commit({ tasks: new Map() });
  await daemon.clock.advance(60_000);
  t.equal(daemon.published.length, 1);
});

t.test("the stop of a local task that does not run is confirmed immediately", async (t) => {
  for (const statuses of [[], [{ ...status, phase: "failed" }]] as const) {
    using daemon = await startPublished(statuses);
    daemon.commit(stopOn("n1"));
    await daemon.clock.advance(100);
    t.equal(daemon.last()?.appliedIndex, 9);
  }
});

t.test("disk usage causes a report, but CPU and memory do not", async (t) => {
  const idle = { cpuMillis: 1, memoryBytes: 1, diskBytes: 100, diskCapacityBytes: 1_000 };
  const usage = new Cell<HostUsage | undefined>(idle);
  const { clock, hasListed, published, loop } = startDaemon(usage);
  using _ = loop;
  hasListed.set(true);
  await clock.advance(100);
  for (const [diskBytes, reports] of [
    [101, 1],
    [200, 2],
  ] as const) {
    usage.set({ ...idle, cpuMillis: 900, memoryBytes: 900, diskBytes });
    await clock.advance(120_000);
    t.equal(published.length, reports);
  }
});
