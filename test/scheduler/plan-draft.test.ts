import t from "tap";
import { nodeId, taskId } from "../../src/lib/index.ts";
import { task, template } from "../builders.ts";
import { web } from "./fake-cluster.ts";
import {
  gone,
  manyTasks,
  now,
  PlanFixture,
  planOnce,
  planSteps,
  type ServiceSketch,
  type Tasks,
} from "./plan-fixture.ts";

const ids = (tasks: readonly { readonly id: string }[]) => tasks.map(({ id }) => id).join(" ");
const n1 = nodeId("n1");

t.test("a draft lists tasks by slot, then id, including its own changes", async (t) => {
  const fixture = new PlanFixture({}, { c: gone, a: { ...gone, slot: 2 }, b: gone, d: {} });
  const draft = fixture.draft();
  const lists = () => [draft.tasksOf(web), draft.stoppedTasks(web), draft.tasksOnNode(n1)].map(ids);
  t.strictSame(lists(), ["b c d a", "b c a", "a b c d"]);
  draft.stop(fixture.task("d"), { code: "duplicate" });
  draft.create(task(), template());
  t.strictSame(lists(), ["b c d new1 a", "b c d a", "a b c d new1"]);
  draft.forget(fixture.task("c"));
  t.strictSame(lists(), ["b d new1 a", "b d a", "a b d new1"]);
  t.strictSame(draft.tasksOnNode(nodeId("n2")), []);
});

t.test("a filter hides other tasks only during its action", async (t) => {
  const draft = new PlanFixture(
    {},
    { a: {}, b: gone, c: { slot: 2 }, d: { ...gone, slot: 2 }, e: {} },
  ).draft();
  const lists = () => [
    ids(draft.tasksOf(web)),
    ids(draft.stoppedTasks(web)),
    draft.countSiblings(web, new Set([taskId("e")])).get(n1),
  ];
  const seen: unknown[] = [];
  draft.withFilter(
    ({ slot }) => slot === 1,
    () => seen.push(lists()),
  );
  t.strictSame(
    [...seen, lists()],
    [
      ["a b e", "b", 1],
      ["a b e c d", "b d", 2],
    ],
  );
});

t.test("the next wake time is the earliest requested time in the future", async (t) => {
  const draft = new PlanFixture().draft();
  draft.wakeAt(now);
  t.strictSame(draft.outcome(), { command: undefined, explanations: new Map() });
  for (const ms of [5, 1, 9]) draft.wakeAt(now + ms);
  t.equal(draft.outcome().nextWakeMs, now + 1);
});

t.test("the command has the draft's changes and the versions of existing services", async (t) => {
  t.strictSame(planOnce({ isStopped: true }, { a: {}, z: { of: "z" }, b: { of: "b" } }).command, {
    kind: "update_tasks",
    basedOn: { [web]: 7 },
    create: [],
    forget: [],
    rollouts: [],
    stop: [
      {
        id: "a",
        reason: "The service was stopped.",
        record: { cause: { code: "service_stopped" } },
      },
      {
        id: "b",
        reason: "The service was removed.",
        record: { cause: { code: "service_removed" } },
      },
      {
        id: "z",
        reason: "The service was removed.",
        record: { cause: { code: "service_removed" } },
      },
    ],
  });
});

t.test("a plan ends after 500 changes of any kind", async (t) => {
  const job = {
    mode: { kind: "replicated-job", completions: 600, parallelism: 600, retries: 0 },
  } as const;
  const done = manyTasks(10, (slot) => ({ slot, run: 1, status: { phase: "completed" } }));
  t.equal(planOnce(job, done).command?.create.length, 490);
  t.equal(
    planSteps(
      { replicas: 0 },
      manyTasks(501, () => gone),
    ).length,
    500,
  );
  const old = manyTasks(499, () => ({ of: "a" }));
  const afterOthers = (service: ServiceSketch, tasks: Tasks = {}) =>
    new PlanFixture(service, { ...old, ...tasks, z: { of: "z" } })
      .withService("a", { isStopped: true })
      .withService("z", { isStopped: true })
      .plan()
      .steps.slice(499);
  const two = { x: {}, y: { slot: 2 } };
  t.strictSame(afterOthers({ replicas: 2 }), ["start web.1 r1 on n2"]);
  t.strictSame(afterOthers({ replicas: 0 }, two), ["stop y"]);
  t.strictSame(afterOthers({ replicas: 2, revision: 2, update: { parallelism: 0 } }, two), [
    "start web.1 r2 on n2",
  ]);
});

t.test("services are planned by priority, then by name", async (t) => {
  const fixture = new PlanFixture()
    .withService("z", { placement: { constraints: [], priority: 1 } })
    .withService("a");
  t.strictSame(fixture.plan().steps, [
    "start z.1 r1 on n1",
    "start a.1 r1 on n2",
    "start web.1 r1 on n1",
  ]);
});
