import t from "tap";
import { taskId } from "../../src/lib/index.ts";
import { chooseVictims } from "../../src/scheduler/placement/victims.ts";
import { task } from "../builders.ts";
import {
  draining,
  GiB,
  gone,
  lost,
  manyTasks,
  type Nodes,
  PlanFixture,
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
  type Tasks,
  upFor,
} from "./plan-fixture.ts";

/**
 * Returns which of two tasks is stopped. It tries both orders, so that neither id nor slot decides.
 */
function findStopped(
  service: ServiceSketch,
  [stays, goes]: readonly [TaskSketch, TaskSketch],
  {
    slots = [1, 1],
    nodes = {},
  }: { readonly slots?: readonly [number, number]; readonly nodes?: Nodes } = {},
) {
  const stopped = (a: TaskSketch, b: TaskSketch) =>
    planOnce(service, { a: { ...a, slot: slots[0] }, b: { ...b, slot: slots[1] } }, nodes)
      .command?.stop.map(({ id }) => id)
      .join();
  const both = `${stopped(stays, goes)} ${stopped(goes, stays)}`;
  return both === "b a" ? "the second" : both;
}

const young = { createdAtMs: 5 };
const pairs: Readonly<Record<string, readonly [TaskSketch, TaskSketch]>> = {
  "does not serve": [{ ...young, ...upFor(1) }, starting],
  "has not served for long": [{ ...young, ...upFor(5_000) }, upFor(4_999)],
  "is younger": [{ createdAtMs: 4 }, young],
};

for (const [what, pair] of Object.entries(pairs)) {
  t.test(`of two tasks, the scheduler stops the one that ${what}`, async (t) => {
    t.equal(findStopped({}, pair), "the second", "in one slot");
    t.equal(findStopped({ revision: 2 }, pair), "the second", "both outdated");
    t.equal(findStopped({}, pair, { slots: [2, 3] }), "the second", "when scaling down");
  });
}

t.test("of two revisions the older is stopped, unless the rollout is paused", async (t) => {
  t.equal(
    findStopped({ revision: 2, template: { image: "same" } }, [{ ...young, revision: 2 }, {}]),
    "the second",
  );
  t.equal(
    findStopped({ revision: 2 }, [{ ...young, revision: 2 }, {}], { slots: [2, 3] }),
    "the second",
  );
  t.equal(findStopped({ revision: 2, ...paused }, [young, { revision: 2 }]), "the second");
});

t.test("of two leaving tasks, one is kept until the slot has a replacement", async (t) => {
  t.equal(
    findStopped({ revision: 2 }, [young, { on: "n2" }], { nodes: { n2: draining } }),
    "the second",
  );
  t.equal(findStopped({}, [{}, young], { nodes: { n1: lost } }), "the second");
  const unreachable = { ...young, on: "n2" };
  t.equal(
    findStopped({ revision: 2 }, [{}, unreachable], { nodes: { n2: suspect } }),
    "the second",
  );
  t.equal(findStopped({ revision: 2 }, [starting, { ...young, ...starting }]), "the second");
  t.strictSame(
    planSteps({ revision: 2 }, { a: starting, b: unreachable }, { n2: suspect }),
    ["start web.1 r2 on n1"],
    "an unreachable task that may be the only one serving is kept too",
  );
});

t.test("among equal tasks, the lowest id or slot is kept", async (t) => {
  t.strictSame(planSteps({}, { b: {}, a: {} }), ["stop b"]);
  t.strictSame(planSteps({ revision: 2, ...stopFirst }, { b: {}, a: {} }), ["stop b", "stop a"]);
  t.strictSame(
    planSteps(
      {},
      manyTasks(3, (slot) => ({ slot })),
    ),
    ["stop t3", "stop t2"],
  );
});

t.test("scaling down prefers the node with the most siblings, then the most tasks", async (t) => {
  const busy = (on: string) => manyTasks(3, () => ({ ...stopping, of: "db", on }));
  const c = { slot: 3, on: "n2" };
  t.strictSame(planSteps({ replicas: 2 }, { a: {}, b: { slot: 2 }, c, ...busy("n2") }), ["stop b"]);
  t.strictSame(planSteps({}, { a: { slot: 2 }, c, ...busy("n1") }), ["stop a"]);
  t.strictSame(
    planSteps(
      { revision: 2 },
      {
        a: { slot: 2 },
        b: { ...starting, slot: 2, revision: 2, createdAtMs: 9 },
        c: { ...c, ...young },
      },
    ),
    ["stop c"],
    "an update makes no replica younger",
  );
});

t.test("scaling down keeps the first replica, and the lowest of those with data", async (t) => {
  const [first, second, third] = [{ ...young }, { ...young, slot: 2 }, { slot: 3 }];
  t.strictSame(planSteps({}, { first, third }), ["stop third"], "however young it is");
  t.strictSame(
    planSteps({ revision: 2 }, { first, third: { ...third, revision: 2 } }).slice(0, 1),
    ["stop third"],
    "even before an update has reached it",
  );
  t.strictSame(
    planSteps({}, { first: starting, third }),
    ["stop first"],
    "unless it does not serve",
  );
  t.strictSame(planSteps({ replicas: 2 }, { first, second, third }), ["stop second"]);
  const mounts = [{ kind: "volume" as const, source: "data", target: "/data", readOnly: false }];
  t.strictSame(planSteps({ replicas: 2, template: { mounts } }, { first, second, third }), [
    "stop third",
  ]);
});

t.test("pack prefers the node with the highest dominant share, then the most tasks", async (t) => {
  const chosen = (first: NonNullable<TaskSketch["held"]>, second: typeof first, more: Tasks = {}) =>
    planSteps(
      { placement: { constraints: [], strategy: "pack" } },
      {
        a: { ...stopping, of: "db", held: first },
        b: { ...stopping, of: "db", on: "n2", held: second },
        ...more,
      },
    );
  const onSecond = ["start web.1 r1 on n2"];
  t.strictSame(chosen({ cpuMillis: 2_000, memoryBytes: GiB }, { memoryBytes: 5 * GiB }), onSecond);
  t.strictSame(chosen({ memoryBytes: 3 * GiB }, { cpuMillis: 2_000 }), onSecond);
  t.strictSame(chosen({}, {}, { c: { ...stopping, of: "db", on: "n2" } }), onSecond);
});

t.test("when spread preferences tie, siblings decide, then free memory, then the id", async (t) => {
  const service = {
    replicas: 2,
    placement: { constraints: [], preferences: [{ spread: "node.labels.zone" }] },
  };
  t.strictSame(
    planSteps(service, { a: {}, ...manyTasks(2, () => ({ ...stopping, of: "db", on: "n2" })) }),
    ["start web.2 r1 on n2"],
  );
  t.strictSame(planSteps(service, {}, { n0: {}, n2: sized(4_000, 9 * GiB) }), [
    "start web.1 r1 on n2",
    "start web.2 r1 on n0",
  ]);
});

for (const what of ["cpuMillis", "memoryBytes"] as const) {
  t.test(`preemption for ${what}`, async (t) => {
    const ranked = (priority: number) => ({ placement: { constraints: [], priority } });
    const holding = (amount: number, more: TaskSketch = {}): TaskSketch => ({
      of: "low",
      held: { [what]: amount },
      ...more,
    });
    function findVictims(tasks: Tasks, replicas = 1) {
      const slotted = Object.fromEntries(
        Object.entries(tasks).map(([id, each], i) => [id, { slot: i + 1, ...each }]),
      );
      const n2 = Object.values(tasks).some(({ on }) => on === "n2") ? sized(100, 100) : draining;
      const { command, pending } = new PlanFixture(
        { ...ranked(2), replicas, template: { reservations: { [what]: 50 } } },
        slotted,
        { n1: sized(100, 100), n2 },
      )
        .withService("low", { replicas: 5 })
        .withService("mid", ranked(1))
        .withService("peer", ranked(2))
        .plan();
      return {
        ids: command?.stop
          .filter(({ reason }) => reason.startsWith("Preempted"))
          .map(({ id }) => id)
          .join(" "),
        pending,
      };
    }

    t.test("prefers the lowest priority, then non-job tasks, then the youngest", async (t) => {
      for (const [a, b] of [
        [{ ...young, of: "mid" }, {}],
        [{ ...young, run: 1 }, {}],
        [{ createdAtMs: 4 }, young],
      ] as const) {
        t.equal(findVictims({ a: holding(50, a), b: holding(50, b) }).ids, "b");
        t.equal(findVictims({ a: holding(50, b), b: holding(50, a) }).ids, "a");
      }
      t.strictSame(findVictims({ b: holding(50), a: holding(50) }), {
        ids: "a",
        pending: ["shop/web.1 waits for room on n1: shop/low.2 (priority 0) must stop first."],
      });
      t.equal(findVictims({ a: holding(100, { of: "peer" }) }).ids, "");
      t.equal(
        findVictims({ a: holding(40, { of: "mid" }), b: holding(30), c: holding(30) }).ids,
        "b c",
      );
    });

    t.test("prefers the node with the fewest victims, then the lowest priority", async (t) => {
      const three = (on: string) => manyTasks(3, () => holding(33, { on }));
      t.equal(findVictims({ ...three("n1"), b: holding(100, { on: "n2", of: "mid" }) }).ids, "b");
      t.equal(findVictims({ ...three("n2"), a: holding(100, { of: "mid" }) }).ids, "a");
      t.equal(
        findVictims({ a: holding(100, { of: "mid" }), b: holding(100, { on: "n2" }) }).ids,
        "b",
      );
      t.equal(findVictims({ a: holding(100), b: holding(100, { on: "n2" }) }).ids, "a");
    });

    t.test("counts stopping tasks as free capacity, but only once", async (t) => {
      const tasks = { a: holding(50), b: holding(50, stopping), c: holding(50, gone) };
      t.strictSame(findVictims(tasks), {
        ids: "",
        pending: ["shop/web.1 waits for room on n1: other tasks must stop first."],
      });
      t.equal(findVictims(tasks, 2).ids, "a");
    });
  });
}

t.test("if CPU and memory are both short, victims are weighed by share, not by unit", async (t) => {
  const amounts = [
    [0, 10],
    [700, 0],
    [700, 0],
    [600, 6],
    [600, 6],
  ] as const;
  const candidates = amounts.map(([cpuMillis, gib], i) => ({
    task: task({ id: taskId(`t${i}`) }),
    priority: 0,
    cpuMillis,
    memoryBytes: gib * GiB,
    holdsNeededPort: false,
  }));
  t.strictSame(
    chooseVictims(candidates, { cpuMillis: 1_000, memoryBytes: 10 * GiB }),
    candidates.slice(3),
  );
});
