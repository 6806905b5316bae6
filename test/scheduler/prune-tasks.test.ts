import t from "tap";
import { pruneStoppedTasks } from "../../src/scheduler/prune-tasks.ts";
import { web } from "./fake-cluster.ts";
import {
  draining,
  emptied,
  failedAgo,
  globalMode,
  gone,
  lost,
  manyTasks,
  notOn,
  PlanFixture,
  paused,
  planOnce,
  sized,
  starting,
  stoppedFor,
  stopping,
  suspect,
  type TaskSketch,
  upFor,
} from "./plan-fixture.ts";

function prunedIds(...sketches: Parameters<typeof planOnce>): readonly string[] {
  const fixture = new PlanFixture(...sketches);
  const draft = fixture.draft();
  pruneStoppedTasks(draft, web, fixture.service);
  return draft.outcome().command?.forget ?? [];
}

const preempted = stoppedFor({
  code: "preempted",
  preemptor: "db.1",
  preemptorPriority: 1,
  priority: 0,
});

t.test("the last seven failures of a slot are kept for twenty minutes", async (t) => {
  t.strictSame(
    prunedIds({}, { a: failedAgo(1_200_000), b: failedAgo(1_200_001), c: stopping, d: gone }),
    ["b", "d"],
  );
  const onTwo = manyTasks(8, (n) => ({ ...failedAgo(n), on: `n${1 + (n % 2)}` }));
  t.strictSame(prunedIds({}, onTwo), ["t8"]);
  t.strictSame(prunedIds(globalMode, onTwo), []);
});

t.test("a slot's failures are pruned once it has served for a minute", async (t) => {
  const a = failedAgo(90_000);
  t.strictSame(prunedIds({}, { a, b: upFor(59_999), c: { slot: 2 }, d: starting }), []);
  t.strictSame(prunedIds({}, { a, b: { ...upFor(60_000), on: "n2" }, c: starting }), ["a"]);
  t.strictSame(prunedIds(globalMode, { a, b: { ...a, on: "n2" }, c: {} }), ["a"]);
});

t.test("all stopped tasks of a service without replicas are pruned", async (t) => {
  for (const service of [{ replicas: 0 }, { isStopped: true }] as const)
    t.strictSame(prunedIds(service, { a: failedAgo(0), b: preempted }), ["a", "b"]);
});

t.test("the last stopped old task is kept until the new ones are stable", async (t) => {
  const old = { a: gone, b: { ...gone, stoppedAtIndex: 60 }, c: gone };
  const beside = (sketch: TaskSketch) => ({ ...old, d: { revision: 2, ...sketch } });
  t.strictSame(prunedIds({ revision: 2 }, old), ["a", "c"]);
  t.strictSame(prunedIds({ revision: 2, update: { monitorMs: 0 } }, beside(starting)), ["a", "c"]);
  t.equal(planOnce({ revision: 2 }, beside(starting)).wakesInMs, undefined);
  const { steps, wakesInMs } = planOnce({ revision: 2 }, beside(upFor(4_999)));
  t.strictSame([steps, wakesInMs], [["forget a", "forget c"], 1]);
  t.strictSame(prunedIds({ revision: 2 }, beside(upFor(5_000))), ["a", "b", "c"]);
  t.strictSame(prunedIds({ revision: 2, ...paused }, beside(starting)), ["a", "b", "c"]);
  t.strictSame(
    prunedIds({ revision: 2, mode: { kind: "global-job", retries: 0 } }, { a: emptied }),
    ["a"],
  );
});

for (const [what, a] of [
  ["was preempted", preempted],
  ["stopped for an update", emptied],
] as const) {
  t.test(`the last task that ${what} is kept while its slot is empty`, async (t) => {
    t.strictSame(
      prunedIds(
        { replicas: 3 },
        { a, b: a, c: gone, d: { ...a, slot: 2 }, e: { slot: 2, on: "n2" } },
      ),
      ["a", "c", "d"],
    );
    t.strictSame(prunedIds(globalMode, { a, b: { ...a, on: "n2" }, c: {} }), ["a"]);
  });
}

t.test("a task stopped for an update is pruned if its slot would be empty anyway", async (t) => {
  const a = emptied;
  t.strictSame(prunedIds({}, { a, b: { slot: 2 } }), ["a"]);
  t.strictSame(prunedIds({}, { a, b: { ...a, slot: 2, on: "removed" } }, { n1: lost }), ["a", "b"]);
  t.strictSame(prunedIds({ ...globalMode, ...notOn("n1") }, { a }), ["a"]);
  for (const n1 of [suspect, draining]) {
    t.strictSame(prunedIds(globalMode, { a }, { n1 }), ["a"]);
    t.strictSame(prunedIds({}, { a }, { n1 }), [], "a replica can run elsewhere");
  }
});

t.test("a preempted task of an older revision is kept until its slot is refilled", async (t) => {
  const service = { revision: 2, ...paused };
  t.strictSame(prunedIds(service, { a: preempted }), []);
  t.strictSame(prunedIds(service, { a: preempted, b: {} }), ["a"]);
});

t.test("an empty slot's pending reason names the task that preempted it", async (t) => {
  const nodes = { n1: sized(1), n2: sized(1) };
  for (const mode of [{ replicas: 2 }, globalMode]) {
    const { pending } = planOnce(
      { ...mode, template: { reservations: { cpuMillis: 2 } } },
      { a: preempted, b: gone },
      nodes,
    );
    t.strictSame(
      pending.map((each) => each.endsWith(preempted.stopReason)),
      [true, false],
    );
  }
});

t.test("a slot's last writer is kept as long as an outdated task of that slot", async (t) => {
  const mounts = [{ kind: "volume", source: "data", target: "/data", readOnly: false } as const];
  const tasks = {
    old: { ...emptied, revision: 1, createdAtIndex: 10, stoppedAtIndex: 20 },
    last: { ...gone, revision: 2, createdAtIndex: 30 },
  };
  const writer = { revision: 2, template: { mounts } };
  t.strictSame(prunedIds(writer, tasks), []);
  t.strictSame(prunedIds({ revision: 2 }, tasks), ["last"]);
  const next = { ...starting, revision: 2, createdAtIndex: 60 };
  t.strictSame(prunedIds(writer, { ...tasks, next }), ["last"]);
});
