import t from "tap";
import { planNode } from "../../src/agent/plan-node.ts";
import { emptyTaskRecord } from "../../src/agent/task-record.ts";
import { task, template } from "../builders.ts";

t.test("setting the wall clock back does not extend a restart delay", async (t) => {
  const desired = task();
  const plan = (now: number, monotonicMs: number) =>
    planNode({
      tasks: [desired],
      templateOf: () => template(),
      containers: [],
      records: new Map([[desired.id, { ...emptyTaskRecord, startAtMs: 2_000 }]]),
      healthOf: () => undefined,
      isDrained: () => false,
      busy: new Set(),
      now,
      monotonicMs,
    });
  const dayMs = 86_400_000;
  t.strictSame(plan(10 * dayMs, 1_000).actions, [], "it is backing off");
  t.equal(plan(10 * dayMs, 1_000).nextWakeMs, 2_000);
  t.equal(
    plan(9 * dayMs, 2_000).actions[0]?.kind,
    "start",
    "one second later, with the wall clock a day back",
  );
});
