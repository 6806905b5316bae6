import t from "tap";
import type { DependencySpec, ScheduleSpec } from "../../../src/model/spec/index.ts";
import type { JobRun } from "../../../src/model/state/index.ts";
import { findUnmetDependency } from "../../../src/scheduler/dependencies.ts";
import { uncoded } from "../../model/reasons/uncoded.ts";
import { web } from "../fake-cluster.ts";
import {
  draining,
  globalMode,
  gone,
  lost,
  manyTasks,
  notOn,
  now,
  PlanFixture,
  planOnce,
  planSteps,
  type ServiceSketch,
  starting,
  stoppedFor,
  suspect,
  type TaskSketch,
  unhealthy,
  upFor,
} from "../plan-fixture.ts";

function run(
  number: number,
  state: JobRun["state"] = "active",
  more: Partial<JobRun> = {},
): JobRun {
  return { number, state, trigger: "deploy", revision: 1, startedAtMs: 0, message: "", ...more };
}

function job({
  completions = 1,
  parallelism = 1,
  retries = 9,
  runs = [run(1)],
} = {}): ServiceSketch {
  return {
    mode: { kind: "replicated-job", completions, parallelism, retries },
    committed: { runs },
  };
}

function failure(agoMs: number, more: Partial<NonNullable<TaskSketch["result"]>> = {}): TaskSketch {
  return {
    run: 1,
    status: null,
    result: { outcome: "failed", message: "", atMs: now - agoMs, ...more },
  };
}

const working = { run: 1 };
const done = failure(0, { outcome: "succeeded" });
const globalJob = { ...job(), mode: { kind: "global-job", retries: 0 } } as const;
const planRunChanges = (...sketches: Parameters<typeof planOnce>) =>
  planOnce(...sketches).command?.runs?.map(({ change }) => change);

t.test("the retry backoff grows up to a minute, and is at least the restart delay", async (t) => {
  t.strictSame(
    [1, 3, 7].map(
      (count) =>
        planOnce(
          job(),
          manyTasks(count, (n) => failure(100 * n)),
        ).wakesInMs,
    ),
    [900, 3_900, 59_900],
  );
  t.equal(
    planOnce(
      { ...job(), template: { restart: { condition: "none", delayMs: 7_000, windowMs: 0 } } },
      { a: failure(-500) },
    ).wakesInMs,
    7_000,
  );
  const { steps, reasons } = planOnce(job(), { a: failure(1_000) });
  t.strictSame(
    [steps, reasons],
    [["start web.1 r1 on n2"], ["Retry in run 1: attempt 1 failed on n1."]],
  );
});

t.test("a slot that backs off or fits nowhere does not block the next", async (t) => {
  const { steps, reasons, pending } = planOnce(job({ completions: 3 }), { a: failure(0) });
  t.strictSame(
    [steps, reasons, pending],
    [
      ["start web.2 r1 on n1"],
      ["Run 1 of the job."],
      ["shop/web.1 has failed; a new task is tried in 1 s."],
    ],
  );
  t.equal(planOnce(job({ completions: 2 }), {}, { n1: draining, n2: draining }).pending.length, 2);
});

t.test("an attempt avoids a node that could not start a task of its own run", async (t) => {
  const a = stoppedFor({ code: "not_started", node: "n1" });
  t.equal(planSteps(job(), { a: { ...a, run: 1 } })[0], "start web.1 r1 on n2");
  t.equal(
    planSteps(job(), { a: { ...a, run: 2 }, b: { ...gone, run: 1 } })[0],
    "start web.1 r1 on n1",
  );
});

t.test("a failed run records the slot and cause, and stops only its own tasks", async (t) => {
  const ended = (message: string, failed: number, failure: object | null) => [
    {
      kind: "end",
      number: 1,
      state: "failed",
      atMs: now,
      message,
      counts: { succeeded: 0, failed },
      failure,
    },
  ];
  t.strictSame(
    planRunChanges(job({ retries: 1 }), { a: failure(9), b: failure(0, { message: "boom" }) }),
    ended("task 1 failed 2 times: boom", 2, uncoded("boom")),
  );
  t.strictSame(
    planRunChanges(globalJob, { a: failure(0, { exitCode: 3 }) }),
    ended("the task of one node failed once: exit code 3", 1, uncoded("exit code 3")),
  );
  t.strictSame(
    planRunChanges(job({ runs: [run(1, "active", { revision: 9 }), run(2, "failed")] })),
    ended("Revision 9 is not known any more.", 0, null),
  );
  t.strictSame(
    planSteps(job({ completions: 2, retries: 0, runs: [run(1), run(2)] }), {
      a: failure(0),
      b: { run: 1, slot: 2 },
      c: { run: 2 },
    }),
    ["stop b", "run 1 failed"],
  );
});

t.test("of two duplicate attempts, the longer-running one is kept", async (t) => {
  for (const behind of [upFor(1), starting, { status: null }, { createdAtMs: 5 }]) {
    t.strictSame(planSteps(job(), { a: { ...working, ...behind }, b: working }), ["stop a"]);
    t.strictSame(planSteps(job(), { a: working, b: { ...working, ...behind } }), ["stop b"]);
  }
});

t.test("the task of a lost node is replaced, and stopped only when the work is done", async (t) => {
  const nodes = { n1: { ...lost, ...draining } };
  const { reasons, command } = planOnce(job(), { a: working }, nodes);
  t.strictSame(
    [reasons, command?.create[0]?.replaces],
    [["Replaces the task on n1, which was lost."], "a"],
  );
  t.strictSame(planOnce(job(), { a: working, b: done }, nodes).reasons, [
    "The task on n1 has done its work.",
  ]);
  t.equal(planOnce(job(), { a: working }, { n1: { ...lost, sinceMs: now } }).wakesInMs, 5_000);
  t.equal(planOnce(job(), { a: working }).wakesInMs, undefined);
  t.strictSame(planSteps(job(), { a: { ...working, on: "removed" } }), [
    "start web.1 r1 on n1",
    "forget a",
  ]);
});

t.test("a retry waits for the previous attempt's containers only on a live node", async (t) => {
  const tasks = { a: { ...failure(9_000), status: { containerId: "c" } }, b: failure(9_000) };
  t.strictSame(planSteps(job(), tasks), []);
  t.strictSame(planSteps(job(), tasks, { n1: lost }), ["start web.1 r1 on n2"]);
});

t.test(
  "a global job covers the eligible nodes and those that may still be running it",
  async (t) => {
    const over = ["run 1 succeeded"];
    for (const n2 of [suspect, draining])
      t.strictSame(planSteps(globalJob, { a: done }, { n2 }), over);
    t.strictSame(planSteps({ ...globalJob, ...notOn("n2") }, { a: done }), over);
    t.strictSame(planSteps(globalJob, { a: done, b: { run: 2, on: "n2" } }, { n2: suspect }), [
      "stop b",
      ...over,
    ]);
    t.strictSame(
      [4_999, 5_000].map((ms) =>
        planSteps(
          globalJob,
          { a: done, b: { ...working, on: "n2" } },
          { n2: { ...lost, sinceMs: now - ms } },
        ),
      ),
      [[], ["stop b", ...over]],
    );
    t.strictSame(
      planSteps(globalJob, {}, { n1: draining, n2: draining }),
      [],
      "a run without nodes does not succeed",
    );
  },
);

t.test("the tasks of the last five runs that had any are kept", async (t) => {
  const runs = [...[1, 2, 3, 4, 5, 6].map((n) => run(n, "succeeded")), run(7, "skipped"), run(8)];
  t.strictSame(
    planSteps(job({ runs }), {
      ...manyTasks(6, (n) => ({ ...done, run: n })),
      late: { run: 6 },
      a: { run: 8 },
    }),
    ["stop late", "stop t1"],
  );
});

t.test("a removedAtEnd job is removed ten seconds after its last run", async (t) => {
  const after = (ms: number, first = run(1, "failed")) =>
    planOnce({
      ...job({ runs: [first, run(2, "failed"), run(3, "succeeded", { endedAtMs: now - ms })] }),
      removedAtEnd: true,
    });
  t.strictSame([after(9_999).steps, after(9_999).wakesInMs], [[], 1]);
  t.strictSame(after(10_000).steps, ["remove shop/web"]);
  t.strictSame(after(10_000, run(1)).steps, ["start web.1 r1 on n1"]);
});

t.test("a changed job replaces only its active runs", async (t) => {
  t.strictSame(
    planSteps(
      { ...job({ runs: [run(1, "failed"), run(2)] }), revision: 2 },
      { a: { run: 2 }, kept: done },
    ),
    ["stop a", "start web.1 r2 on n2", "run 2 replaced", "run 3 active"],
  );
});

t.test("a schedule", async (t) => {
  const dueAtMs = 960_000;
  function scheduled(
    dueAfterMs: number,
    more: Partial<ScheduleSpec> = {},
    runs: JobRun[] = [],
  ): ServiceSketch {
    return {
      ...job(),
      schedule: {
        cron: "* * * * *",
        timezone: "UTC",
        overlap: "forbid",
        isSuspended: false,
        ...more,
      },
      committed: { dueAfterMs, runs },
    };
  }

  t.test("starts its last due time and counts the missed ones", async (t) => {
    for (const [afterMs, message] of [
      [900_000, ""],
      [780_000, "2 earlier due times were missed."],
    ] as const) {
      t.strictSame(planRunChanges(scheduled(afterMs)), [
        {
          kind: "start",
          run: run(1, "active", { trigger: "schedule", startedAtMs: now, dueAtMs, message }),
        },
      ]);
    }
  });

  t.test("wakes the scheduler at the next unhandled due time", async (t) => {
    t.strictSame(
      [900_000, 1_020_000].map((ms) => planOnce(scheduled(ms)).wakesInMs),
      [20_000, 80_000],
    );
    t.strictSame(planSteps({ ...scheduled(0, { cron: "never" }), removedAtEnd: true }), []);
  });

  t.test("applies its overlap policy within one pass", async (t) => {
    const steps = (overlap: ScheduleSpec["overlap"]) =>
      planSteps(scheduled(900_000, { overlap }, [run(1)]), { a: working });
    t.strictSame(steps("forbid"), ["run 2 skipped"]);
    t.strictSame(steps("allow"), ["start web.1 r1 on n2", "run 2 active"]);
    t.strictSame(steps("replace"), [
      "stop a",
      "start web.1 r1 on n2",
      "run 1 replaced",
      "run 2 active",
    ]);
  });
});

t.test("a dependent service", async (t) => {
  const dependingOn = (condition: DependencySpec["condition"]) => ({
    dependsOn: [{ service: "db", condition, isRequired: true, restart: false }],
  });
  function awaited(
    condition: DependencySpec["condition"],
    db: ServiceSketch,
    ...tasks: TaskSketch[]
  ) {
    const fixture = new PlanFixture(
      dependingOn(condition),
      manyTasks(tasks.length, (slot) => ({ of: "db", slot, ...tasks[slot - 1] })),
      { n2: suspect },
    ).withService("db", db);
    return findUnmetDependency(fixture.draft(), web, fixture.service)?.text;
  }

  t.test("waits for the latest run of a job's current revision", async (t) => {
    const succeeded = job({ runs: [run(1, "succeeded")] });
    t.equal(awaited("completed", succeeded), undefined);
    for (const change of [{ revision: 2 }, globalMode])
      t.equal(awaited("completed", { ...succeeded, ...change }), "db to complete");
    t.equal(
      awaited("completed", job({ runs: [run(1, "succeeded"), run(2)] })),
      "db to complete (run 2)",
    );
    t.equal(
      awaited("completed", job({ runs: [run(1, "failed")] })),
      "db to complete: its run 1 failed",
    );
    t.equal(
      awaited("completed", job({ runs: [run(1, "failed", { message: "boom" })] })),
      "db to complete: its run 1 failed (boom)",
    );
  });

  t.test("waits for one up-to-date task, and reports the first one's progress", async (t) => {
    t.equal(awaited("started", {}, starting, unhealthy), undefined);
    t.equal(awaited("started", {}, { status: { phase: "completed" } }), undefined);
    t.equal(awaited("started", {}, starting, { on: "n2" }), "db to run (replica 1 is starting)");
    t.equal(
      awaited("healthy", {}, { on: "n2" }),
      "db to be healthy (the node of replica 1 is unreachable)",
    );
    t.equal(awaited("started", {}, { status: null }), "db to run (replica 1 is pending)");
    t.equal(awaited("healthy", {}, unhealthy), "db to be healthy (replica 1 is unhealthy)");
    t.equal(
      awaited("started", { revision: 2 }, {}, { revision: 2, desired: "stopped" }),
      "db to run",
    );
  });

  t.test("that is a job waits only before the first run of a revision", async (t) => {
    const { steps, pending } = planOnce({ ...job({ runs: [] }), ...dependingOn("started") });
    t.strictSame(
      [steps, pending],
      [[], ["shop/web.1 waits for db to run, but that service does not exist."]],
    );
    t.strictSame(planOnce({ ...job(), ...dependingOn("started") }).pending, []);
  });
});

t.test("switching between job and service reuses no task", async (t) => {
  t.strictSame(planOnce({}, { a: working }).reasons, [
    "The service is no job any more.",
    "Fills an empty slot of the service.",
  ]);
  t.strictSame(planOnce(job(), { a: {} }).reasons, [
    "The service became a job.",
    "Run 1 of the job.",
  ]);
});
