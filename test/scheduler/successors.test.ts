import t from "tap";
import { taskId } from "../../src/lib/index.ts";
import { requiresStopFirst } from "../../src/scheduler/rollout/update-order.ts";
import {
  failedAgo,
  lost,
  PlanFixture,
  planSteps,
  stopFirst,
  stoppedFor,
  unhealthy,
} from "./plan-fixture.ts";

t.test("failed slots are refilled only up to the replica count", async (t) => {
  const failed = { a: failedAgo(30_000), b: { ...failedAgo(30_000), slot: 2 } };
  t.strictSame(planSteps({}, failed), ["start web.1 r1 on n2"]);
});

t.test("a scaled-down slot's task with anonymous volumes is pruned", async (t) => {
  const b = { ...stoppedFor({ code: "duplicate" }, { leavesVolumes: true }), slot: 2 };
  t.strictSame(planSteps({}, { a: {}, b }), ["forget b"]);
});

t.test("one leaving task with anonymous volumes makes its slot stop first", async (t) => {
  const fixture = new PlanFixture(
    { revision: 2 },
    { a: {}, b: { status: { holdsVolumes: true } } },
  );
  const withLeaving = (...ids: string[]) =>
    requiresStopFirst(
      fixture.draft(),
      fixture.service,
      ids.map((id) => ({ task: fixture.task(id), cause: "revision" })),
    );
  t.notOk(withLeaving("a"));
  t.ok(withLeaving("a", "b"));
});

t.test("a lost replacement is stopped, while the original may still return", async (t) => {
  const failover = { reconnect: "keep-original", afterMs: 1_000 } as const;
  const tasks = { a: {}, b: { on: "n2", createdAtMs: 5, replaces: taskId("a") } };
  t.strictSame(planSteps({ failover }, tasks, { n1: lost, n2: lost, n3: {} }), [
    "stop b",
    "start web.1 r1 on n3",
  ]);
});

t.test("an unhealthy slot that awaits its image counts against the parallelism", async (t) => {
  const web = { ...stopFirst, replicas: 2, revision: 2 };
  const b = { on: "n2", slot: 2 };
  const nodes = { n1: { report: { images: [] } } };
  t.strictSame(planSteps(web, { a: unhealthy, b }, nodes), []);
  t.strictSame(planSteps(web, { a: {}, b }, nodes), ["stop b"]);
});

t.test("a slot on a node with an unresponsive engine does not block an update", async (t) => {
  const web = { ...stopFirst, replicas: 2, revision: 2 };
  const nodes = { n1: { report: { images: [], isEngineSilent: true } } };
  t.strictSame(planSteps(web, { a: unhealthy, b: { on: "n2", slot: 2 } }, nodes), ["stop b"]);
});
