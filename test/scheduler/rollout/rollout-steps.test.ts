import t from "tap";
import { formatStopCause } from "../../../src/model/reasons/stop-cause.ts";
import type { Service } from "../../../src/model/state/index.ts";
import { web } from "../fake-cluster.ts";
import {
  draining,
  emptied,
  failedAgo,
  fenced,
  globalMode,
  lost,
  manyTasks,
  notOn,
  now,
  PlanFixture,
  paused,
  planOnce,
  planSteps,
  type ServiceSketch,
  starting,
  stopFirst,
  stopping,
  suspect,
  type TaskSketch,
  type Tasks,
  unhealthy,
  upFor,
} from "../plan-fixture.ts";

/**
 * Builds the tasks `t1`, `t2` … in their slots: first the updated ones of revision 2, then those of
 * revision 1.
 */
function slots(count: number, ...updated: readonly TaskSketch[]): Tasks {
  return manyTasks(count, (slot) =>
    slot > updated.length ? { slot } : { slot, revision: 2, ...updated[slot - 1] },
  );
}

function updatingService(
  replicas: number,
  update: ServiceSketch["update"] = {},
  committed: Partial<Service> = {},
): ServiceSketch {
  return { revision: 2, replicas, update, committed };
}

t.test("a rollout pauses when its failed slots exceed the failure ratio", async (t) => {
  const half = updatingService(4, { maxFailureRatio: 0.5 });
  t.strictSame(planSteps(half, slots(4, unhealthy, unhealthy)), []);
  t.strictSame(planSteps(half, slots(4, unhealthy, unhealthy, unhealthy)), ["rollout paused"]);
  const a = { ...unhealthy, revision: 2 };
  t.strictSame(planSteps({ ...half, ...globalMode }, { a, c: { on: "n2" } }), []);
  t.strictSame(planSteps({ ...half, ...globalMode }, { a, b: { ...a, on: "n2" }, c: {} }), [
    "rollout paused",
  ]);
  t.strictSame(
    planSteps(updatingService(1, {}, { resumedAtIndex: 9 }), slots(1)),
    ["rollout normal"],
    "forgiven restarts are committed first",
  );
});

t.test("tasks that do not serve are updated first, and the rest by slot", async (t) => {
  t.strictSame(
    planSteps(updatingService(3, { order: "stop-first", parallelism: 2 }), {
      ...slots(2),
      t3: { slot: 3, ...unhealthy },
    }),
    ["stop t3", "stop t1"],
  );
});

t.test("the next batch waits for the delay after the previous batch's last task", async (t) => {
  const after = (ms: number) =>
    planOnce(updatingService(3, { delayMs: 9_000 }), slots(3, {}, upFor(ms)));
  t.strictSame([after(8_999).steps, after(8_999).wakesInMs], [[], 1]);
  t.strictSame(after(9_000).steps, ["start web.3 r2 on n2"]);
  t.equal(
    planOnce(updatingService(1, { delayMs: 9_000 }), slots(1, upFor(1))).wakesInMs,
    undefined,
  );
});

t.test("a slot being filled or moved counts against an update's parallelism", async (t) => {
  const away = { t1: {}, t2: { slot: 2, on: "n3" } };
  t.strictSame(planSteps(updatingService(2), slots(1)), ["start web.2 r2 on n2"]);
  for (const n3 of [lost, draining]) {
    t.strictSame(planSteps(updatingService(2), away, { n3 }), ["start web.2 r1 on n2"]);
    t.strictSame(planSteps(updatingService(2, { parallelism: 3 }), away, { n3 }), [
      "start web.2 r1 on n2",
      "start web.1 r2 on n1",
    ]);
  }
  t.strictSame(planSteps({ ...updatingService(2), ...fenced }, away, { n3: lost }), ["stop t2"]);
  t.strictSame(
    planSteps({ ...updatingService(2), ...stopFirst }, { t1: {}, t2: { ...stopping, slot: 2 } }),
    [],
  );
});

t.test("a failed slot, or a global one on a lost node, does not block an update", async (t) => {
  const service = updatingService(2, { order: "stop-first", failureAction: "continue" });
  t.strictSame(planSteps(service, { ...slots(2, failedAgo(0)), old: emptied }), ["stop t2"]);
  t.strictSame(planSteps(service, slots(2, { status: { restarts: 2, sinceMs: now } })), [
    "stop t2",
  ]);
  t.strictSame(
    planSteps({ ...service, ...globalMode }, { a: { revision: 2 }, b: { on: "n2" } }, { n1: lost }),
    ["stop b"],
  );
});

t.test("a slot that an update has emptied holds back only tasks that may serve", async (t) => {
  // Slot 1 fits on neither node. The third revision is the fix for the second.
  const service = {
    ...updatingService(3, { order: "stop-first" }),
    revision: 3,
    template: { reservations: { cpuMillis: 800 } },
  };
  const report = { capacity: { cpuMillis: 1_000, memoryBytes: 2 ** 30 } };
  const nodes = { n1: { report }, n2: { report }, n3: draining };
  const stepsWith = (second: TaskSketch) => {
    const tasks = { old: emptied, t2: { slot: 2, ...second }, t3: { slot: 3, on: "n2" } };
    return planSteps(service, tasks, nodes);
  };
  t.strictSame(stepsWith({ revision: 2, ...unhealthy }), ["stop t2"]);
  t.strictSame(stepsWith({ revision: 2 }), []);
  t.strictSame(stepsWith(unhealthy), [], "a task of the working revision may recover");
});

t.test("an old task stays for the monitor period, plus ten seconds for a slow proxy", async (t) => {
  const after = (ms: number, routesIndex: number) => {
    const { steps, wakesInMs } = planOnce(
      updatingService(1),
      { old: {}, ...slots(1, { ...upFor(ms), createdAtIndex: 9 }) },
      { n2: { report: { routesIndex } } },
    );
    return wakesInMs ?? steps;
  };
  t.strictSame(
    [after(4_999, 9), after(5_000, 9), after(14_999, 8), after(15_000, 8)],
    [1, ["stop old"], 1, ["stop old"]],
  );
  t.strictSame(
    planSteps(updatingService(1), { old: { on: "n2" }, ...slots(1, upFor(1)) }, { n2: lost }),
    ["stop old"],
    "a lost task does not wait",
  );
  t.strictSame(
    planSteps({}, { old: { on: "n2" }, a: upFor(1) }, { n2: draining }),
    ["stop old"],
    "a drained task does not wait",
  );
});

t.test(
  "after the first batch passes, a new task counts at once unless it has restarted",
  async (t) => {
    const tasks = (restarts: number) => ({
      old: { slot: 3 },
      ...slots(3, {}, {}, { status: { sinceMs: now, restarts } }),
    });
    t.strictSame(
      [1, 2, 3, 0].map((parallelism) => planSteps(updatingService(3, { parallelism }), tasks(0))),
      [["stop old"], ["stop old"], [], []],
    );
    t.strictSame(planSteps(updatingService(3), tasks(1)), []);
    t.strictSame(planSteps(updatingService(3, {}, { forgivenRestarts: { t3: 1 } }), tasks(1)), [
      "stop old",
    ]);
    t.strictSame(
      [0, 1].map((restarts) =>
        planSteps(updatingService(2), slots(2, { status: { sinceMs: now, restarts } })),
      ),
      [["start web.2 r2 on n2"], []],
    );
  },
);

t.test("a canary", async (t) => {
  const strategy = {
    kind: "canary",
    share: { kind: "percent", percent: 30 },
    bakeMs: 20_000,
    pauses: false,
  } as const;
  const service = updatingService(4, { strategy, parallelism: 0, order: "stop-first" });

  t.test("gets its share of the slots, rounded up", async (t) => {
    t.strictSame(planSteps(service, slots(4)), ["stop t1", "stop t2"]);
    t.strictSame(planSteps(service, slots(4, {})), ["stop t2"]);
    t.strictSame(planSteps(service, slots(4, { ...stopping, revision: 1 })), ["stop t2"]);
    const onNodes = { a: {}, b: { on: "n2" } };
    t.strictSame(planSteps({ ...service, ...globalMode }, onNodes), ["stop a"]);
    t.strictSame(
      planSteps({ ...service, ...globalMode }, { ...onNodes, c: { revision: 2, ...upFor(6_000) } }),
      ["stop a"],
    );
  });

  t.test("is promoted when all of its tasks have served for the bake time", async (t) => {
    const { steps, wakesInMs } = planOnce(service, slots(4, {}, upFor(19_999)));
    t.strictSame([steps, wakesInMs], [[], 1]);
    t.strictSame(planSteps(service, slots(4, {}, starting)), []);
    t.strictSame(planOnce(service, slots(4, {}, upFor(20_000))).command?.rollouts, [
      { service: web, state: "normal", promoted: 2, atMs: now },
    ]);
    t.strictSame(planSteps({ ...service, ...paused }, slots(4, {}, {})), []);
  });

  t.test("takes added and moved replicas only until it is full", async (t) => {
    t.strictSame(planSteps(service, slots(3, starting, starting)), ["start web.4 r1 on n2"]);
    t.strictSame(
      planSteps(
        service,
        { ...slots(3, starting, starting), t4: { slot: 4, on: "n3" } },
        { n3: lost },
      ),
      ["start web.4 r1 on n2"],
    );
    t.strictSame(
      planSteps(
        { ...service, committed: { rollout: "paused", pauseCause: "canary" } },
        slots(3, {}),
      ),
      ["start web.4 r2 on n2"],
    );
  });
});

t.test("blue-green", async (t) => {
  const update = { strategy: { kind: "blue-green", keepMs: 9_000 } } as const;
  const held = {
    revision: 3,
    update,
    committed: { traffic: { revisions: [1], before: [], sinceMs: 0 } },
  };
  const switchedAgo = (ms: number, committed: Partial<Service> = {}) => ({
    ...held,
    committed: { traffic: { revisions: [3], before: [1], sinceMs: now - ms }, ...committed },
  });
  const green = { revision: 3, on: "n2" };

  t.test(
    "maintains the newest revision with traffic, and stops those that never had any",
    async (t) => {
      t.strictSame(planSteps(held, { a: { revision: 2 }, green: { ...green, ...starting } }), [
        "stop a",
        "start web.1 r1 on n1",
      ]);
      t.strictSame(
        planSteps({
          ...held,
          committed: { traffic: { revisions: [1, 2], before: [], sinceMs: 0 } },
        }),
        ["start web.1 r3 on n1", "start web.1 r2 on n2"],
      );
    },
  );

  t.test("switches traffic when every reachable slot is served", async (t) => {
    t.strictSame(planSteps(held, { blue: {}, green }), ["traffic to r3"]);
    t.strictSame(
      planSteps(
        { ...held, replicas: 2 },
        { ...slots(2), green },
        { n1: suspect, n2: { report: { isEngineSilent: true } } },
      ),
      [],
    );
    const tasks = { a: {}, b: { on: "n2" }, c: { revision: 3, ...starting }, green };
    t.strictSame(planSteps({ ...held, ...globalMode }, tasks), []);
    t.strictSame(planSteps({ ...held, ...globalMode }, tasks, { n1: lost }), ["traffic to r3"]);
  });

  t.test("keeps old tasks inactive for keepMs, and while the new ones are not ready", async (t) => {
    const tasks = { blue: {}, green };
    const { steps, wakesInMs } = planOnce(switchedAgo(8_999), {
      ...tasks,
      never: { revision: 2 },
    });
    t.strictSame([steps, wakesInMs], [["stop never"], 1]);
    t.strictSame(planSteps(switchedAgo(9_000), tasks), ["stop blue"]);
    t.strictSame(planSteps(switchedAgo(9_000, paused.committed), tasks), []);
    t.strictSame(planSteps(switchedAgo(9_000), { blue: {}, green: { ...green, ...starting } }), []);
    t.equal(planOnce(switchedAgo(0), { green }).wakesInMs, undefined);
  });

  t.test("keeps no failed, lost or draining task as an inactive one", async (t) => {
    const tasks = { blue: {}, green };
    t.strictSame(
      planSteps(switchedAgo(0, { revisions: [{ revision: 3, index: 1, cause: "failed" }] }), tasks),
      ["stop blue"],
    );
    t.strictSame(planOnce(switchedAgo(0), tasks, { n1: lost }).reasons, ["Its node was lost."]);
    t.strictSame(planOnce(switchedAgo(0), tasks, { n1: draining }).reasons, [
      "Its node is draining.",
    ]);
  });
});

t.test("tasks older than an update of their restart dependency are replaced", async (t) => {
  const after = (tasks: Tasks, restart = true) =>
    new PlanFixture(
      {
        dependsOn: [
          { service: "db", condition: "healthy", isRequired: true, restart },
          { service: "none", condition: "started", isRequired: false, restart },
        ],
      },
      { db: { of: "db" }, ...tasks },
    )
      .withService("db", {
        committed: { revisions: [{ revision: 1, index: 9, cause: "submitted" }] },
      })
      .plan().reasons;
  const a = { createdAtIndex: 8 };
  t.strictSame(after({ a }), [formatStopCause({ code: "stopped_for_dependency" })]);
  t.strictSame(after({ a, b: { createdAtIndex: 9 } }), [
    "A service that it depends on was updated; a new task on n1 replaces it.",
  ]);
  t.strictSame(after({ a }, false), []);
  t.strictSame(after({ a: {} }), []);
  t.strictSame(after({ a, db: { of: "db", ...starting } }), []);
});

t.test("a dependency without a revision history restarts nothing", async (t) => {
  const fixture = new PlanFixture(
    { dependsOn: [{ service: "db", condition: "healthy", isRequired: true, restart: true }] },
    { a: { createdAtIndex: 8 }, db: { of: "db" } },
  );
  t.strictSame(fixture.withService("db").plan().steps, []);
});

t.test(
  "a new task is monitored in full even if its node no longer meets the constraints",
  async (t) => {
    const service = { ...updatingService(2, stopFirst.update), ...notOn("n2") };
    const after = (ms: number) =>
      planSteps(service, { a: {}, b: { slot: 2, revision: 2, on: "n2", ...upFor(ms) } });
    t.strictSame([after(4_999), after(5_000)], [[], ["stop a"]]);
  },
);
