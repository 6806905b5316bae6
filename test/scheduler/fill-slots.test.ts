import t from "tap";
import type { NodeReport } from "../../src/model/state/index.ts";
import {
  draining,
  emptied,
  failedAgo,
  fenced,
  GiB,
  globalMode,
  gone,
  hostPort,
  lost,
  type NodeSketch,
  notOn,
  now,
  paused,
  planOnce,
  planSteps,
  type ServiceSketch,
  sized,
  starting,
  stopFirst,
  stopping,
  suspect,
  type TaskSketch,
  unhealthy,
  upFor,
} from "./plan-fixture.ts";

const updating = { ...stopFirst, revision: 2 };
const keepOriginal = { failover: { reconnect: "keep-original" } } as const;

t.test("a slot waits for its own predecessor if the two must not overlap", async (t) => {
  const waits = ["shop/web.1 waits until its predecessor on n1 has stopped."];
  t.strictSame(planSteps({}, { a: { ...stopping, slot: 2 }, b: stopping }), [
    "start web.1 r1 on n2",
  ]);
  t.strictSame(planOnce({ template: hostPort }, { a: stopping }).pending, waits);
  t.strictSame(planOnce({}, { a: { ...emptied, ...stopping } }).pending, waits);
  t.strictSame(planSteps({ ...stopFirst, replicas: 2 }, { a: { ...stopping, slot: 3 } }), [
    "start web.1 r1 on n2",
  ]);
  t.strictSame(planSteps(stopFirst, { a: { ...gone, slot: 3 } }), [
    "start web.1 r1 on n1",
    "forget a",
  ]);
  t.strictSame(planSteps({ ...stopFirst, ...globalMode }, { a: stopping }), [
    "start web.1 r1 on n2",
  ]);
});

t.test("an unreachable node's global task is neither created nor updated", async (t) => {
  for (const more of [{}, { a: {} }]) {
    const { steps, pending } = planOnce(
      { ...updating, ...globalMode },
      { ...more, b: { on: "n2" } },
      { n1: suspect },
    );
    t.strictSame([steps, pending], [["stop b"], []]);
  }
});

t.test("a task and its successor both record the cause of the replacement", async (t) => {
  const cases: readonly (readonly [ServiceSketch, NodeSketch, string, string])[] = [
    [
      {},
      lost,
      "Replaces the task on n1, which was lost.",
      "Its node was lost; a new task on n2 replaces it.",
    ],
    [
      {},
      draining,
      "Replaces the task on n1, which is draining.",
      "Its node is draining; a new task on n2 replaces it.",
    ],
    [
      notOn("n1"),
      {},
      "Replaces the task on n1, which no longer meets the constraints.",
      "Its node does not meet the constraints any more; a new task on n2 replaces it.",
    ],
    [
      { revision: 2 },
      {},
      "Updates the task on n1 from revision 1.",
      "Updated to revision 2; a new task on n2 replaces it.",
    ],
  ];
  for (const [service, n1, createReason, stopReason] of cases) {
    const { reasons, command } = planOnce(service, { a: {} }, { n1 });
    t.strictSame([reasons, command?.create[0]?.replaces], [[createReason], "a"]);
    const b = { on: "n2", revision: service.revision ?? 1 };
    t.strictSame(planSteps(service, { a: {}, b: { ...b, ...starting } }, { n1 }), []);
    t.strictSame(planOnce(service, { a: {}, b }, { n1 }).reasons, [stopReason]);
  }
  t.strictSame(planOnce({}, { a: { on: "removed" } }).reasons, [
    "Fills an empty slot of the service.",
  ]);
});

t.test("a fenced task stops before it moves, and only if it has somewhere to go", async (t) => {
  t.strictSame(planOnce(fenced, { a: {} }, { n1: draining }).reasons, [
    "Its node is draining; it stops before another one starts.",
  ]);
  t.strictSame(
    planOnce({ ...fenced, ...notOn("n1"), replicas: 2 }, { a: {}, b: { slot: 2 } }).reasons,
    ["Its node does not meet the constraints any more; it stops before another one starts."],
  );
  t.strictSame(planSteps(fenced, { a: {} }, { n1: draining, n2: draining }), []);
  t.strictSame(planOnce(fenced, { a: {} }, { n1: lost, n2: draining }).reasons, [
    "Its node was lost.",
  ]);
});

t.test("with keep-original, a moved replacement still replaces the original", async (t) => {
  const tasks = { a: {}, b: { on: "n2", createdAtMs: 1 } };
  for (const [service, n2, stops] of [
    [{}, lost, ["stop b"]],
    [notOn("n2"), {}, ["stop b"]],
    [{}, draining, []],
  ] as const) {
    const { steps, command } = planOnce({ ...keepOriginal, ...service }, tasks, {
      n1: lost,
      n2,
      n3: {},
    });
    t.strictSame([steps, command?.create[0]?.replaces], [[...stops, "start web.1 r1 on n3"], "a"]);
  }
  t.strictSame(
    planSteps({}, tasks, { n1: lost, n2: draining }),
    ["stop a"],
    "by default the lost task is stopped",
  );
  t.strictSame(
    planSteps(keepOriginal, tasks, { n1: draining }),
    ["stop a"],
    "an original that is not lost is stopped",
  );
  t.strictSame(
    planOnce(
      { ...keepOriginal, replicas: 2 },
      { a: {}, b: { slot: 2 } },
      { n1: lost },
    ).command?.create.map(({ replaces }) => replaces),
    ["a", "b"],
  );
});

t.test("an update stops first only if an eligible node is large enough", async (t) => {
  const large = {
    ...updating,
    template: { reservations: { cpuMillis: 4_000, memoryBytes: 8 * GiB } },
  };
  const n1 = sized(1);
  t.strictSame(planSteps(large, { a: {} }, { n1 }), ["stop a"]);
  for (const n2 of [{ report: null }, sized(3_999), sized(4_000, 8 * GiB - 1)])
    t.strictSame(planSteps(large, { a: {} }, { n1, n2 }), []);
  t.strictSame(planSteps({ ...large, ...notOn("n2") }, { a: {} }, { n1 }), []);
  t.strictSame(planSteps({ ...large, ...globalMode }, { a: {}, b: { on: "n2" } }, { n1 }), [
    "stop b",
  ]);
});

t.test("an update skips a slot that is backing off", async (t) => {
  const tasks = { a: upFor(9_000), b: { slot: 2 }, c: { ...failedAgo(0), revision: 2 } };
  for (const [order, step] of [
    ["stop-first", "stop b"],
    ["start-first", "start web.2 r2 on n2"],
  ] as const) {
    t.strictSame(
      planSteps({ revision: 2, replicas: 2, update: { order, failureAction: "continue" } }, tasks),
      [step],
    );
  }
});

t.test("an update waits for its image until the third attempt has failed", async (t) => {
  const withReport = (report: Partial<NodeReport>) =>
    planOnce(updating, { a: {} }, { n1: { report } });
  const after = (failures: number) =>
    withReport({ images: [{ image: "web:2", isThere: false, failures, message: "denied" }] });
  t.strictSame(withReport({ images: [] }).pending, [
    "shop/web.1 is updated when n1 has fetched web:2.",
  ]);
  t.strictSame(after(2).pending, ["shop/web.1 is not updated: n1 cannot fetch web:2: denied"]);
  t.strictSame(after(3).steps, ["rollout paused"]);
  const others = (length: number) =>
    Array.from({ length }, (_, i) => ({ image: `other:${i}`, isThere: true, failures: 0 }));
  t.strictSame(
    [99, 100].map((count) => withReport({ images: others(count) }).steps),
    [[], ["stop a"]],
    "a full report may leave it out",
  );
  for (const service of [updating, { revision: 2, template: hostPort }]) {
    t.strictSame(
      planSteps(
        { ...service, ...globalMode },
        { a: {}, b: { on: "n2" }, c: { on: "n3" } },
        { n1: { report: { images: [] } }, n3: {} },
      ),
      ["stop b"],
      "the next node goes first",
    );
  }
});

for (const what of ["cpuMillis", "memoryBytes"] as const) {
  t.test(
    `a failing task is stopped first if its ${what} is enough for the successor`,
    async (t) => {
      const steps = (a: TaskSketch, amount: number) =>
        planSteps(
          {
            revision: 2,
            template: { reservations: { [what]: 100 } },
            update: { waitsForRoom: true },
          },
          { a: { ...a, on: "n2" } },
          { n1: draining, n2: sized(amount, amount) },
        );
      t.strictSame(steps(unhealthy, 100), ["stop a"]);
      t.strictSame(steps(unhealthy, 99), []);
      t.strictSame(steps(starting, 100), []);
      t.strictSame(
        steps({ status: { restarts: 2, sinceMs: now } }, 100),
        [],
        "not while it serves",
      );
    },
  );
}

t.test("a failing task stays if its successor is not blocked by capacity", async (t) => {
  t.strictSame(planSteps({ revision: 2 }, { a: unhealthy }, { n1: suspect, n2: draining }), []);
  t.strictSame(
    planSteps({ template: hostPort }, { a: unhealthy }, { n1: draining, n2: draining }),
    [],
  );
});

t.test(
  "a successor prefers its predecessor's node, above all the one with its volumes",
  async (t) => {
    const [stopReason = ""] = planOnce(
      { revision: 2 },
      { a: { status: { holdsVolumes: true } } },
    ).reasons;
    t.equal(
      stopReason,
      "Stopped first, to be updated to revision 2. Its volumes wait on its node.",
    );
    const others = { b: emptied, c: { ...emptied, on: "n2" }, d: gone, e: { ...emptied, slot: 2 } };
    t.equal(planSteps({}, { a: emptied, ...others })[0], "start web.1 r1 on n2");
    t.equal(
      planSteps({}, { a: { ...gone, stopReason, on: "n3" }, ...others }, { n3: {} })[0],
      "start web.1 r1 on n3",
    );
    t.equal(planSteps({}, { a: { ...emptied, slot: 3 } })[0], "start web.3 r1 on n1");
  },
);

t.test("an emptied slot stops counting once another slot takes its capacity", async (t) => {
  const service = { replicas: 2, template: { reservations: { cpuMillis: 4_000 } } };
  const b = { ...emptied, slot: 2, on: "n2" };
  t.strictSame(planSteps(service, { a: {}, b }, { n1: lost }), [
    "start web.1 r1 on n2",
    "forget b",
  ]);
  t.strictSame(planSteps(service, { a: emptied, b }, { n1: draining }), [
    "start web.1 r1 on n2",
    "forget a",
  ]);
  t.strictSame(planSteps({ replicas: 2 }, { a: {}, b: { ...b, ...stopping } }, { n1: lost }), [
    "start web.1 r1 on n2",
  ]);
  t.strictSame(planSteps({ replicas: 2 }, { a: {}, b: { ...b, ...failedAgo(0) } }, { n1: lost }), [
    "start web.1 r1 on n2",
  ]);
});

t.test("while a rollout is paused, new and moved tasks get the running revision", async (t) => {
  const service = { revision: 4, ...paused };
  t.strictSame(planSteps(service, { a: {} }, { n1: draining }), ["start web.1 r1 on n2"]);
  const proven = { a: {}, b: { slot: 2, revision: 4, on: "n2" } };
  t.strictSame(planSteps({ revision: 4, replicas: 2 }, proven, { n1: draining }), [
    "start web.1 r4 on n2",
  ]);
  t.strictSame(planSteps({ ...service, replicas: 2 }, proven, { n1: draining }), [
    "start web.1 r1 on n2",
  ]);
  t.strictSame(
    planSteps(
      { ...service, replicas: 4 },
      { a: {}, b: { slot: 2, revision: 2 }, c: { slot: 3, revision: 4 } },
    ),
    ["start web.4 r2 on n2"],
  );
  t.strictSame(planSteps(service), ["start web.1 r4 on n1"]);
});
