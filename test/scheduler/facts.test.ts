import t from "tap";
import { nodeId, taskId } from "../../src/lib/index.ts";
import type { SchedulerViewInput } from "../../src/scheduler/facts.ts";
import { mayRunUnobserved } from "../../src/scheduler/fencing.ts";
import { ClockSkewCorrector } from "../../src/scheduler/jobs/wall-times.ts";
import { holdsResources } from "../../src/scheduler/placement/node-usage.ts";
import { OutageTracker } from "../../src/scheduler/silence-watch.ts";
import { FencedStopTracker } from "../../src/scheduler/stop-watch.ts";
import {
  fenced,
  gone,
  lost,
  type NodeSketch,
  now,
  Scene,
  type ServiceSketch,
  sick,
  stopping,
  suspect,
  type TaskSketch,
  upFor,
} from "./scene.ts";

const n1 = nodeId("n1");

function seen(
  sketch: TaskSketch,
  node: NodeSketch = {},
  service: ServiceSketch = {},
  more: Partial<SchedulerViewInput> = {},
) {
  const scene = new Scene(service, { a: sketch }, { n1: node });
  const [draft, a] = [scene.draft(more), scene.task("a")];
  const { view: facts } = draft;
  return {
    lostAtMs: facts.lostAtMs(a),
    isLost: facts.isLost(a),
    settledSinceMs: facts.readySinceMs(a),
    isKnown: facts.isRoutedEverywhere(a),
    hasEnded: facts.hasEnded(a),
    mayStillRun: facts.mayStillRun(a),
    holdsRoom: holdsResources(a, facts),
    isUnseen: mayRunUnobserved(draft, scene.service, a),
    nextWakeMs: draft.outcome().nextWakeMs,
  };
}

t.test("the time until a task is lost depends on how its node failed", async (t) => {
  const since = { ...lost, sinceMs: now };
  const silent = { silentForMs: new Map([[n1, 2_000]]) };
  const engine = { report: { isEngineSilent: true } };
  t.equal(seen({}, since).lostAtMs, now + 5_000);
  t.equal(seen({}, { ...since, ...engine }, {}, silent).lostAtMs, now + 3_000);
  t.equal(seen({}, { ...since, isGone: true }).lostAtMs, now + 10_000);
  t.equal(seen({}, { ...since, status: "left" }).lostAtMs, now + 10_000);
  t.equal(seen({}, engine, {}, silent).lostAtMs, now + 8_000);
  t.equal(seen({}, engine).lostAtMs, undefined);
  for (const node of [{}, suspect, { report: null }])
    t.equal(seen({}, node, {}, silent).lostAtMs, undefined);
  t.equal(seen({ on: "removed" }).lostAtMs, undefined);
  t.equal(seen({ of: "removed" }, since).lostAtMs, now + 5_000);
  t.strictSame(
    [4_999, 5_000].map((ms) => seen({}, { ...lost, sinceMs: now - ms }).isLost),
    [false, true],
  );
});

t.test("an upgrading node gets at least 60 s, for every failure mode and service", async (t) => {
  const hung = { ...lost, sinceMs: now, report: { isUpgrading: true } };
  const silent = { silentForMs: new Map([[n1, 2_000]]) };
  for (const node of [hung, { ...hung, isGone: true }, { ...hung, status: "left" } as const]) {
    for (const service of [{}, fenced, { failover: { afterMs: 1_000 } }])
      t.equal(seen({}, node, service, silent).lostAtMs, now + 60_000);
  }
  t.equal(seen({}, hung, { failover: { afterMs: 90_000 } }).lostAtMs, now + 90_000);
  const engine = { report: { isUpgrading: true, isEngineSilent: true } };
  t.equal(seen({}, engine, {}, silent).lostAtMs, now + 8_000);
});

t.test("a node that was never seen gets 15 s, or the service's longer failover time", async (t) => {
  const unheard = { observations: { members: new Map(), reports: new Map() }, leaderSinceMs: 100 };
  t.strictSame(
    [1_000, 60_000].map((afterMs) => seen({}, {}, { failover: { afterMs } }, unheard).lostAtMs),
    [15_100, 60_100],
  );
});

t.test("a task's ready time is clamped between its creation and now", async (t) => {
  t.equal(seen({ createdAtMs: 7 }).settledSinceMs, 7);
  t.equal(seen(upFor(-5)).settledSinceMs, now);
  t.equal(seen({ status: { phase: "completed", sinceMs: 9 } }).settledSinceMs, 9);
  t.equal(seen(sick).settledSinceMs, undefined);
  t.equal(seen({}, suspect).settledSinceMs, undefined);
});

t.test("a task is routed everywhere once no live proxy lags or may still await it", async (t) => {
  const isKnown = (node: NodeSketch) => seen({ createdAtIndex: 9 }, node).isKnown;
  t.strictSame(
    [8, 9].map((routesIndex) => isKnown({ report: { routesIndex } })),
    [false, true],
  );
  t.strictSame(
    [99, 100].map((count) => isKnown({ report: { awaited: Array(count).fill(taskId("b")) } })),
    [true, false],
  );
  t.equal(isKnown({ report: { awaited: [taskId("a")] } }), false);
  t.equal(isKnown({ ...suspect, report: { routesIndex: 0 } }), true);
  t.equal(isKnown({ report: null }), true);
});

t.test("a stopped task has ended once its node has applied the stop and confirms it", async (t) => {
  const cases: readonly (readonly [TaskSketch, NodeSketch, boolean])[] = [
    [gone, { report: { appliedIndex: 50 } }, true],
    [gone, { report: { appliedIndex: 49 } }, false],
    [gone, { report: null }, false],
    [gone, { report: { isEngineSilent: true } }, false],
    [{ desired: "stopped", status: null }, {}, false],
    [{ ...gone, on: "removed" }, {}, true],
    [stopping, {}, false],
    [{ ...gone, status: { phase: "failed" } }, {}, true],
    [{ ...gone, status: { phase: "completed" } }, {}, true],
  ];
  for (const [sketch, node, isOver] of cases) {
    const { hasEnded, holdsRoom, isUnseen } = seen(sketch, node, fenced);
    t.strictSame(
      [hasEnded, holdsRoom, isUnseen],
      [isOver, !isOver, !isOver],
      JSON.stringify([sketch, node]),
    );
  }
});

t.test(
  "a task that terminated, or is stopping on an unreachable node, holds no resources",
  async (t) => {
    for (const each of [
      seen({ status: { phase: "failed" } }),
      seen({ status: { phase: "completed" } }),
      seen(stopping, suspect),
      seen({ status: null, result: { outcome: "failed", message: "", atMs: 0 } }),
    ]) {
      t.strictSame([each.holdsRoom, each.mayStillRun, each.isUnseen], [false, false, false]);
    }
  },
);

t.test("a fenced task on a lost node may run until its lease is over", async (t) => {
  const after = (ms: number) =>
    seen(stopping, lost, fenced, { stoppedForMs: new Map([[taskId("a"), ms]]) });
  t.strictSame([after(24_999).isUnseen, after(24_999).nextWakeMs], [true, now + 1]);
  t.equal(after(25_000).isUnseen, false);
});

t.test("a node's report is trusted only for its own tasks", async (t) => {
  const { observations } = new Scene({}, { a: { on: "n2" }, unknown: {} });
  t.equal(seen({}, {}, {}, { observations }).mayStillRun, false);
});

t.test("an outage is timed from when this leader first saw it", async (t) => {
  const watch = new OutageTracker();
  const ageAt = (ms: number, node: NodeSketch) =>
    watch.ages(new Scene({}, {}, { n1: node }).observations, ms).get(n1);
  t.strictSame(
    [
      ageAt(1, suspect),
      ageAt(3, lost),
      ageAt(4, { report: null }),
      ageAt(5, { report: { isEngineSilent: true } }),
    ],
    [0, 2, undefined, 0],
  );
  watch.reset();
  t.equal(ageAt(9, lost), 0);
});

t.test("a fenced task's stop is timed from when this leader first saw it", async (t) => {
  const watch = new FencedStopTracker();
  const ageAt = (ms: number, a: TaskSketch, service: ServiceSketch = fenced) =>
    watch.ages(new Scene(service, { a }).state, ms).get(taskId("a"));
  t.strictSame(
    [ageAt(1, {}), ageAt(2, gone), ageAt(5, gone), ageAt(6, gone, {}), ageAt(7, gone)],
    [undefined, 0, 3, undefined, 0],
  );
  watch.reset();
  t.equal(ageAt(9, gone), 0);
});

t.test("a reported time is trusted within a second of this leader's observation", async (t) => {
  const ageOf = (ms: number, before: NodeSketch = {}) => {
    const times = new ClockSkewCorrector();
    times.correct(
      new Scene({}, { a: { status: { phase: "starting", sinceMs: now - ms } } }, { n1: before }),
      { wallMs: now, monotonicMs: 5 },
    );
    const { observations } = times.correct(new Scene({}, { a: upFor(ms) }), {
      wallMs: now,
      monotonicMs: 5,
    });
    return now - (observations.reports.get(n1)?.tasks[0]?.sinceMs ?? 0);
  };
  t.strictSame([ageOf(-1), ageOf(1_000), ageOf(1_001)], [0, 1_000, 0]);
  t.equal(
    ageOf(9_000, suspect),
    9_000,
    "the leader did not observe changes on an unreachable node",
  );
});

t.test("future task and membership times are capped at now", async (t) => {
  const at = (ms: number) =>
    new Scene(
      {},
      { a: { createdAtMs: ms }, b: { result: { outcome: "failed", message: "", atMs: ms } } },
      { n2: { ...lost, sinceMs: ms } },
    );
  const { state, observations } = at(now);
  t.strictSame(new ClockSkewCorrector().correct(at(now + 1), { wallMs: now, monotonicMs: 5 }), {
    state,
    observations,
  });
});
