import t from "tap";
import { hasLeftVolumes, wasStoppedAsFailed } from "../../src/model/reasons/legacy/state.ts";
import {
  countPlacementFailures,
  countRestarts,
  isFailing,
  isSkippedByRollout,
  rescheduleFailedStart,
} from "../../src/scheduler/failures.ts";
import {
  dependencyReason,
  failedReason,
  notStartedReason,
  preemptedReason,
  updateReason,
  wasNotStarted,
  wasPreempted,
  wasStoppedFirst,
  withVolumesLeft,
} from "../../src/scheduler/reasons.ts";
import { task } from "../builders.ts";
import { uncoded } from "../model/reasons/uncoded.ts";
import {
  draining,
  everywhere,
  failedAgo,
  gone,
  many,
  type Nodes,
  notOn,
  now,
  planOf,
  Scene,
  type ServiceSketch,
  sick,
  stepsOf,
  stopping,
  suspect,
  type TaskSketch,
  type Tasks,
} from "./scene.ts";
import { web } from "./world.ts";

const never = { restart: { condition: "none", delayMs: 0, windowMs: 0 } } as const;
const refused = { status: { phase: "preparing", startFailures: 2, message: "no space" } } as const;
const notStarted = { ...gone, stopReason: notStartedReason("n1", uncoded("no space")) };

function judged(a: TaskSketch, service: ServiceSketch = {}, others: Tasks = {}, nodes: Nodes = {}) {
  const scene = new Scene(service, { a, ...others }, nodes);
  return {
    fails: isFailing(scene.facts(), scene.service, scene.task("a")),
    isPassed: isSkippedByRollout(scene.facts(), scene.service, scene.task("a")),
    moves: rescheduleFailedStart(scene.draft(), scene.task("a")),
  };
}

t.test("the backoff after the last failure doubles up to a minute", async (t) => {
  t.strictSame(
    [1, 2, 6, 7].map(
      (count) =>
        planOf(
          {},
          many(count, (n) => failedAgo(100 * n)),
        ).wakesInMs,
    ),
    [900, 1_900, 31_900, 59_900],
  );
  t.strictSame(planOf({}, { a: failedAgo(999) }).pending, [
    "shop/web.1 has failed; a new task is tried in 1 s.",
  ]);
  const { steps, reasons } = planOf({}, { a: failedAgo(1_000) });
  t.strictSame(
    [steps, reasons],
    [["start web.1 r1 on n2"], ["Replaces the task that failed on n1."]],
  );
});

t.test("a failure counts from its reported time, capped at now", async (t) => {
  const pauseOf = (ms: number, phase: "failed" | "stopping" = "failed") =>
    planOf({}, { a: { ...failedAgo(500), status: { phase, sinceMs: now - ms } } }).wakesInMs;
  t.strictSame(
    [pauseOf(200), pauseOf(-200), pauseOf(700), pauseOf(200, "stopping")],
    [800, 1_000, 500, 500],
  );
});

t.test("a backoff applies only to the failure's slot and revision", async (t) => {
  t.strictSame(stepsOf({ replicas: 2 }, { a: { ...failedAgo(0), slot: 3 } }), [
    "start web.1 r1 on n1",
  ]);
  t.strictSame(stepsOf(everywhere, { a: failedAgo(0) }), ["start web.1 r1 on n2"]);
  t.strictSame(stepsOf({ revision: 2 }, { a: { ...failedAgo(0), slot: 3 } }), [
    "start web.1 r2 on n1",
  ]);
});

t.test("a failed start counts against its node for every slot of the revision", async (t) => {
  const scene = new Scene(
    {},
    {
      a: notStarted,
      b: { ...notStarted, slot: 2 },
      c: { ...notStarted, revision: 2 },
      d: { ...failedAgo(0), slot: 2 },
    },
  );
  t.strictSame(
    [...countPlacementFailures(scene.draft(), { service: web, slot: 1, only: undefined }, 1)],
    [["n1", 2]],
  );
});

t.test("a failure's stop reason is non-empty and at most 500 characters long", async (t) => {
  t.equal(failedReason(undefined), "Failed: its node gave it up.");
  t.equal(failedReason(uncoded("x".repeat(600))), "Failed: ".padEnd(500, "x"));
  t.equal(notStartedReason("n1", uncoded("x".repeat(600))).length, 500);
});

t.test("a stop reason is recognized only on a stopped task that has it", async (t) => {
  for (const [test, stopReason] of [
    [wasStoppedAsFailed, failedReason(undefined)],
    [wasNotStarted, notStarted.stopReason],
    [wasPreempted, preemptedReason("x", { higher: 1, lower: 0 })],
    [wasStoppedFirst, dependencyReason],
    [hasLeftVolumes, withVolumesLeft(updateReason({ revision: 2 }))],
  ] as const) {
    t.strictSame(
      [
        task({ desired: "stopped", stopReason }),
        task({ desired: "stopped" }),
        task({ stopReason }),
      ].map(test),
      [true, false, false],
      stopReason,
    );
  }
});

t.test("the failure of a task that never restarts is committed once", async (t) => {
  const result = { outcome: "failed", message: "boom", atMs: 5 } as const;
  const status = { phase: "failed", message: "boom", sinceMs: 5 } as const;
  for (const code of [{}, { exitCode: 3 }]) {
    t.strictSame(
      planOf({ template: never }, { a: { status: { ...status, ...code } } }).command?.results,
      [{ id: "a", result: { ...result, ...code } }],
    );
  }
  t.strictSame(stepsOf({ template: never }, { a: { status, result } }), []);
});

t.test(
  "a task with two crashes is failing until it has served for the monitor period",
  async (t) => {
    const status = { restarts: 2, sinceMs: now - 4_999 };
    t.equal(judged({ status }).fails, true);
    for (const change of [{ restarts: 1 }, { interruptions: 1 }, { sinceMs: now - 5_000 }])
      t.equal(judged({ status: { ...status, ...change } }).fails, false);
    t.equal(judged({ status }, { agreed: { forgivenRestarts: { a: 1 } } }).fails, false);
    t.equal(judged(sick).fails, true);
    t.equal(judged({ ...stopping, ...sick }).fails, false);
  },
);

t.test("failures from before a rollout was resumed are forgiven", async (t) => {
  t.strictSame(
    [49, 50].map((resumedAtIndex) => judged(failedAgo(0), { agreed: { resumedAtIndex } }).fails),
    [true, false],
  );
  const scene = new Scene(
    {},
    {
      a: sick,
      b: { status: { restarts: 3, interruptions: 1 } },
      c: {},
      d: { ...sick, revision: 2 },
      e: { status: null },
    },
  );
  t.strictSame(countRestarts(scene.draft(), web, scene.service), { a: 1, b: 2 });
});

t.test("a rollout skips a permanently down task whose failure was forgiven", async (t) => {
  const agreed = { forgivenRestarts: { a: 1 } };
  const healthCheck = {
    test: { kind: "tcp", port: 80 },
    intervalMs: 1,
    timeoutMs: 1,
    retries: 1,
    startPeriodMs: 0,
    startIntervalMs: 1,
    keepUnhealthy: true,
  } as const;
  t.strictSame(judged(sick, { agreed, template: never }), {
    fails: false,
    isPassed: true,
    moves: false,
  });
  t.equal(judged(sick, { agreed, template: { healthCheck } }).isPassed, true);
  t.equal(judged(sick, { agreed }).isPassed, false);
  t.equal(judged(sick, { template: never }).isPassed, false);
  for (const a of [{}, { status: null }])
    t.equal(judged(a, { agreed, template: never }).isPassed, false);
  for (const more of [{}, { revision: 2 }]) {
    t.strictSame(
      planOf(
        { ...more, template: { healthCheck } },
        { a: sick, b: {}, c: { status: null } },
      ).command?.stop.map(({ id }) => id),
      ["c"],
      "the unhealthy task is kept for debugging",
    );
  }
});

t.test("a task that its node cannot start", async (t) => {
  t.test("moves after the second attempt, or the last", async (t) => {
    t.strictSame(judged(refused), { fails: false, isPassed: false, moves: true });
    t.equal(judged({ status: { phase: "preparing", startFailures: 1 } }).moves, false);
    t.strictSame(
      planOf({}, { a: { status: { phase: "failed", startFailures: 1, message: "no space" } } })
        .reasons,
      [notStarted.stopReason, "Replaces the task that failed on n1."],
    );
  });

  t.test("stays if no other node is eligible", async (t) => {
    const others = { b: { on: "n2", slot: 2 } };
    for (const n2 of [suspect, draining]) t.equal(judged(refused, {}, others, { n2 }).moves, false);
    t.equal(judged(refused, notOn("n2")).moves, false);
    t.equal(judged(refused, { mode: { kind: "global-job", retries: 0 } }).moves, false);
    t.strictSame(judged(refused, everywhere, { b: notStarted }), {
      fails: false,
      isPassed: true,
      moves: false,
    });
    t.equal(judged(notStarted, {}, {}, { n2: draining }).fails, true);
  });

  t.test(
    "stays if it failed there before, or if two nodes fail and no third runs it",
    async (t) => {
      const moves = (others: Tasks) => judged(refused, {}, others, { n3: {} }).moves;
      const b = { ...notStarted, on: "n2" };
      t.equal(moves({ b: notStarted }), false);
      t.equal(moves({ b: { ...notStarted, slot: 2 } }), true);
      t.equal(moves({ b: { ...b, revision: 2 } }), true);
      t.equal(moves({ b, c: { on: "n2" }, d: { on: "n3", status: null } }), false);
      t.equal(moves({ b, c: { on: "n3" } }), true);
    },
  );
});

t.test("a slow start fails an update at its deadline, or after its start_period", async (t) => {
  const slow = { status: { health: "unhealthy", isInStartGrace: true } } as const;
  t.equal(judged(slow).fails, false);
  t.equal(judged(sick).fails, true);
  t.equal(judged(slow, { template: { imageHealthTiming: { startPeriodMs: 1_000 } } }).fails, true);
});
