import t from "tap";
import { hasLeftVolumes, wasStoppedAsFailed } from "../../src/model/state/stored-reasons.ts";
import {
  countPlacementFailures,
  countRestarts,
  isFailing,
  isSkippedByRollout,
  rescheduleFailedStart,
} from "../../src/scheduler/failures.ts";
import { wasNotStarted, wasPreempted, wasStoppedFirst } from "../../src/scheduler/stop-reasons.ts";
import { task } from "../builders.ts";
import { uncoded } from "../model/reasons/uncoded.ts";
import { web } from "./fake-cluster.ts";
import {
  draining,
  failedAgo,
  globalMode,
  manyTasks,
  type Nodes,
  notOn,
  now,
  PlanFixture,
  planOnce,
  planSteps,
  type ServiceSketch,
  stoppedFor,
  stopping,
  suspect,
  type TaskSketch,
  type Tasks,
  unhealthy,
} from "./plan-fixture.ts";

const never = { restart: { condition: "none", delayMs: 0, windowMs: 0 } } as const;
const refused = { status: { phase: "preparing", startFailures: 2, message: "no space" } } as const;
const notStarted = stoppedFor(
  { code: "not_started", node: "n1" },
  { failure: uncoded("no space") },
);

function classify(
  a: TaskSketch,
  service: ServiceSketch = {},
  others: Tasks = {},
  nodes: Nodes = {},
) {
  const fixture = new PlanFixture(service, { a, ...others }, nodes);
  return {
    fails: isFailing(fixture.view(), fixture.service, fixture.task("a")),
    isPassed: isSkippedByRollout(fixture.view(), fixture.service, fixture.task("a")),
    moves: rescheduleFailedStart(fixture.draft(), fixture.task("a")),
  };
}

t.test("the backoff after the last failure doubles up to a minute", async (t) => {
  t.strictSame(
    [1, 2, 6, 7].map(
      (count) =>
        planOnce(
          {},
          manyTasks(count, (n) => failedAgo(100 * n)),
        ).wakesInMs,
    ),
    [900, 1_900, 31_900, 59_900],
  );
  t.strictSame(planOnce({}, { a: failedAgo(999) }).pending, [
    "shop/web.1 has failed; a new task is tried in 1 s.",
  ]);
  const { steps, reasons } = planOnce({}, { a: failedAgo(1_000) });
  t.strictSame(
    [steps, reasons],
    [["start web.1 r1 on n2"], ["Replaces the task that failed on n1."]],
  );
});

t.test("a crash loop gets one quick replacement, and then one a minute", async (t) => {
  const failure = { reason: "exited", message: "It exited.", details: {} } as const;
  const crashed = { ...stoppedFor({ code: "failed" }, { failure }), createdAtMs: now - 100 };
  t.equal(planOnce({}, { a: crashed }).wakesInMs, 900);
  t.equal(planOnce({}, { a: crashed, b: crashed }).wakesInMs, 59_900);
});

t.test("a failure counts from its reported time, capped at now", async (t) => {
  const backoffAfter = (ms: number, phase: "failed" | "stopping" = "failed") =>
    planOnce({}, { a: { ...failedAgo(500), status: { phase, sinceMs: now - ms } } }).wakesInMs;
  t.strictSame(
    [backoffAfter(200), backoffAfter(-200), backoffAfter(700), backoffAfter(200, "stopping")],
    [800, 1_000, 500, 500],
  );
});

t.test("a backoff applies only to the failure's slot and revision", async (t) => {
  t.strictSame(planSteps({ replicas: 2 }, { a: { ...failedAgo(0), slot: 3 } }), [
    "start web.1 r1 on n1",
  ]);
  t.strictSame(planSteps(globalMode, { a: failedAgo(0) }), ["start web.1 r1 on n2"]);
  t.strictSame(planSteps({ revision: 2 }, { a: { ...failedAgo(0), slot: 3 } }), [
    "start web.1 r2 on n1",
  ]);
});

t.test("a failed start counts against its node for every slot of the revision", async (t) => {
  const fixture = new PlanFixture(
    {},
    {
      a: notStarted,
      b: { ...notStarted, slot: 2 },
      c: { ...notStarted, revision: 2 },
      d: { ...failedAgo(0), slot: 2 },
    },
  );
  t.strictSame(
    [...countPlacementFailures(fixture.draft(), { service: web, slot: 1, only: undefined }, 1)],
    [["n1", 2]],
  );
});

t.test("a failure without a message still gives a stop reason", async (t) => {
  const { reasons } = planOnce({}, { a: { status: { phase: "failed" } } });
  t.equal(reasons[0], "Failed: its node gave it up.");
});

t.test("a stop reason is recognized only on a stopped task that has it", async (t) => {
  for (const [test, stopped] of [
    [wasStoppedAsFailed, stoppedFor({ code: "failed" })],
    [wasNotStarted, notStarted],
    [
      wasPreempted,
      stoppedFor({ code: "preempted", preemptor: "x", preemptorPriority: 1, priority: 0 }),
    ],
    [wasStoppedFirst, stoppedFor({ code: "stopped_for_dependency" })],
    [hasLeftVolumes, stoppedFor({ code: "duplicate" }, { leavesVolumes: true })],
  ] as const) {
    const { stopReason } = stopped;
    t.equal(test(task(stopped)), true, stopReason);
    t.equal(
      test(task({ desired: "stopped", stopReason })),
      true,
      `without a record: ${stopReason}`,
    );
    t.equal(test(task({ desired: "stopped" })), false, "without a reason");
    t.equal(test(task({ ...stopped, desired: "running" })), false, `running: ${stopReason}`);
  }
});

t.test("the failure of a task that never restarts is committed once", async (t) => {
  const result = { outcome: "failed", message: "boom", atMs: 5 } as const;
  const status = { phase: "failed", message: "boom", sinceMs: 5 } as const;
  for (const code of [{}, { exitCode: 3 }]) {
    t.strictSame(
      planOnce({ template: never }, { a: { status: { ...status, ...code } } }).command?.results,
      [{ id: "a", result: { ...result, ...code, failure: uncoded("boom") } }],
    );
  }
  t.strictSame(planSteps({ template: never }, { a: { status, result } }), []);
});

t.test(
  "a task with two crashes is failing until it has served for the monitor period",
  async (t) => {
    const status = { restarts: 2, sinceMs: now - 4_999 };
    t.equal(classify({ status }).fails, true);
    for (const change of [{ restarts: 1 }, { interruptions: 1 }, { sinceMs: now - 5_000 }])
      t.equal(classify({ status: { ...status, ...change } }).fails, false);
    t.equal(classify({ status }, { committed: { forgivenRestarts: { a: 1 } } }).fails, false);
    t.equal(classify(unhealthy).fails, true);
    t.equal(classify({ ...stopping, ...unhealthy }).fails, false);
  },
);

t.test("failures from before a rollout was resumed are forgiven", async (t) => {
  t.strictSame(
    [49, 50].map(
      (resumedAtIndex) => classify(failedAgo(0), { committed: { resumedAtIndex } }).fails,
    ),
    [true, false],
  );
  const fixture = new PlanFixture(
    {},
    {
      a: unhealthy,
      b: { status: { restarts: 3, interruptions: 1 } },
      c: {},
      d: { ...unhealthy, revision: 2 },
      e: { status: null },
    },
  );
  t.strictSame(countRestarts(fixture.draft(), web, fixture.service), { a: 1, b: 2 });
});

t.test("a rollout skips a permanently down task whose failure was forgiven", async (t) => {
  const committed = { forgivenRestarts: { a: 1 } };
  const healthCheck = {
    test: { kind: "tcp", port: 80 },
    intervalMs: 1,
    timeoutMs: 1,
    retries: 1,
    startPeriodMs: 0,
    startIntervalMs: 1,
    keepUnhealthy: true,
  } as const;
  t.strictSame(classify(unhealthy, { committed, template: never }), {
    fails: false,
    isPassed: true,
    moves: false,
  });
  t.equal(classify(unhealthy, { committed, template: { healthCheck } }).isPassed, true);
  t.equal(classify(unhealthy, { committed }).isPassed, false);
  t.equal(classify(unhealthy, { template: never }).isPassed, false);
  for (const a of [{}, { status: null }])
    t.equal(classify(a, { committed, template: never }).isPassed, false);
  for (const more of [{}, { revision: 2 }]) {
    t.strictSame(
      planOnce(
        { ...more, template: { healthCheck } },
        { a: unhealthy, b: {}, c: { status: null } },
      ).command?.stop.map(({ id }) => id),
      ["c"],
      "the unhealthy task is kept for debugging",
    );
  }
});

t.test("a task that its node cannot start", async (t) => {
  t.test("moves after the second attempt, or the last", async (t) => {
    t.strictSame(classify(refused), { fails: false, isPassed: false, moves: true });
    t.equal(classify({ status: { phase: "preparing", startFailures: 1 } }).moves, false);
    t.strictSame(
      planOnce({}, { a: { status: { phase: "failed", startFailures: 1, message: "no space" } } })
        .reasons,
      [notStarted.stopReason, "Replaces the task that failed on n1."],
    );
  });

  t.test("stays if no other node is eligible", async (t) => {
    const others = { b: { on: "n2", slot: 2 } };
    for (const n2 of [suspect, draining])
      t.equal(classify(refused, {}, others, { n2 }).moves, false);
    t.equal(classify(refused, notOn("n2")).moves, false);
    t.equal(classify(refused, { mode: { kind: "global-job", retries: 0 } }).moves, false);
    t.strictSame(classify(refused, globalMode, { b: notStarted }), {
      fails: false,
      isPassed: true,
      moves: false,
    });
    t.equal(classify(notStarted, {}, {}, { n2: draining }).fails, true);
  });

  t.test(
    "stays if it failed there before, or if two nodes fail and no third runs it",
    async (t) => {
      const moves = (others: Tasks) => classify(refused, {}, others, { n3: {} }).moves;
      const b = { ...notStarted, on: "n2" };
      t.equal(moves({ b: notStarted }), false);
      t.equal(moves({ b: { ...notStarted, slot: 2 } }), true);
      t.equal(moves({ b: { ...b, revision: 2 } }), true);
      t.equal(moves({ b, c: { on: "n2" }, d: { on: "n3", status: null } }), false);
      t.equal(moves({ b, c: { on: "n3" } }), true);
    },
  );
});

t.test("a slow start fails an update only at its deadline, also with a start_period", async (t) => {
  const slow = { status: { health: "unhealthy", isInStartGrace: true } } as const;
  t.equal(classify(slow).fails, false);
  t.equal(classify(unhealthy).fails, true);
  t.equal(
    classify(slow, { template: { imageHealthTiming: { startPeriodMs: 1_000 } } }).fails,
    false,
  );
});
