import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import {
  type Command,
  compareText,
  fullTaskName,
  type Task,
  taskName,
  taskResources,
  tasksOf,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterNode, task, template, updateTasks } from "../../builders.ts";
import { describeOutcome, endRelease, put, putImage, stateAfter, web, webAfter } from "./states.ts";

const [t1, t2, n2] = [taskId("t1"), taskId("t2"), nodeId("n2")];
const create = (...tasks: readonly Partial<Task>[]) => updateTasks({ create: tasks.map(task) });
const stop = updateTasks({ stop: [{ id: t1, reason: "test" }] });
const result = (outcome: "succeeded" | "failed") =>
  updateTasks({ results: [{ id: t1, result: { outcome, message: "", atMs: 9 } }] });
const taken = "stale: Slot 1 of shop/web already has a task.";

t.test("a new task needs a unique id and an existing service, revision and node", async (t) => {
  const state = stateAfter(put(), create({}));
  t.strictSame([...state.tasks.values()], [task({ createdAtIndex: 3 })]);
  for (const [invalid, message] of [
    [{ id: t1 }, "Task t1 already exists."],
    [{ service: serviceKey("shop", "db") }, "Service shop/db does not exist."],
    [{ nodeId: nodeId("n9") }, "Node n9 does not exist."],
    [{ revision: 2 }, "Revision 2 does not exist."],
  ] as const) {
    t.equal(describeOutcome(state, create({ id: t2, slot: 2, ...invalid })), `stale: ${message}`);
  }
});

t.test(
  "a slot accepts a second task only if the first is being replaced or has ended",
  async (t) => {
    const drain: Command = { kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" };
    const completed = "stale: Slot 1 of shop/web has already completed.";
    for (const [name, since, second, expected] of [
      ["it runs", [], {}, taken],
      ["another slot", [], { slot: 2 }, "accepted"],
      ["another run", [], { run: 2 }, "accepted"],
      ["it is replaced", [], { replaces: t1 }, "accepted"],
      ["it was stopped", [stop], {}, "accepted"],
      ["its node drains", [drain], {}, "accepted"],
      ["it has failed", [result("failed")], {}, "accepted"],
      ["it has succeeded", [result("succeeded")], { replaces: t1 }, completed],
      ["its first result is final", [result("succeeded"), result("failed")], {}, completed],
      ["it succeeded and was stopped", [result("succeeded"), stop], {}, "accepted"],
    ] as const) {
      const state = stateAfter(put(), create({}), ...since);
      t.equal(describeOutcome(state, create({ id: t2, nodeId: n2, ...second })), expected, name);
    }
    t.equal(describeOutcome(stateAfter(put()), create({}, { id: t2 })), taken, "both in one plan");
  },
);

t.test("a global service has one slot per node", async (t) => {
  const state = stateAfter(put({ mode: { kind: "global" } }), create({}));
  t.equal(describeOutcome(state, create({ id: t2 })), taken);
  t.equal(describeOutcome(state, create({ id: t2, nodeId: n2 })), "accepted");
});

t.test("a stop or result does not recreate a deleted task", async (t) => {
  const state = stateAfter(
    put(),
    create({}),
    updateTasks({ forget: [t1] }),
    stop,
    result("failed"),
  );
  t.equal(state.tasks.size, 0);
});

t.test("a plan based on version 0 is stale once the service exists", async (t) => {
  const plan = updateTasks({ basedOn: { [web]: 0 } });
  t.equal(describeOutcome(stateAfter(), plan), "accepted");
  t.match(describeOutcome(stateAfter(put()), plan), /^stale/);
});

t.test("a plan preserves the identity of services that it does not change", async (t) => {
  const state = stateAfter(put());
  t.equal(applyAll([create({})], state).services.get(web), state.services.get(web));
});

t.test("a template is kept while a task uses it", async (t) => {
  const ids = [..."123456789"].map((digit) => taskId(`t${digit}`));
  const updates = ids.flatMap((id, i) => [
    putImage(id),
    updateTasks({ create: [task({ id, revision: i + 1 })] }),
  ]);
  const forget = updateTasks({ forget: ids.filter((id) => id !== t2) });
  const { templates } = webAfter(...updates, endRelease, forget);
  t.strictSame([...templates.keys()], [2, 4, 5, 6, 7, 8, 9]);
});

t.test("a node is in use only while it has an active task", async (t) => {
  const remove: Command = { kind: "remove_node", nodeId: nodeId("n1"), onlyIfUnused: true };
  const both = [put(), create({}, { id: t2, slot: 2, nodeId: n2 })];
  t.match(describeOutcome(stateAfter(...both), remove), /^conflict/);
  for (const end of [stop, result("succeeded")]) {
    t.strictSame([...stateAfter(...both, end, remove).tasks.keys()], [t2]);
  }
});

t.test("from cluster version 2, a removed service's task records its resources", async (t) => {
  const port = { target: 53, protocol: "udp", mode: "host", appProtocol: "auto" } as const;
  const large = put({
    template: template({
      reservations: { cpuMillis: 500 },
      hostPorts: [port, { ...port, published: 53 }],
    }),
  });
  const remove: Command = { kind: "remove_services", services: [web] };
  const heldAfter = (...commands: readonly Command[]) => {
    const state = stateAfter(...commands);
    return [...state.tasks.values()].map((each) => taskResources(state, each));
  };
  const held = { cpuMillis: 500, hostPorts: ["53/udp"] };
  t.strictSame(heldAfter(large, create({})), [held]);
  t.strictSame(heldAfter(large, create({}), remove, put()), [held], "even if the name is reused");
  t.strictSame(heldAfter(put(), create({}), remove, large), [{}], "even if it holds nothing");
});

t.test("the tasks of a service are ordered by slot, then by id", async (t) => {
  const tasks = ["a3", "c1", "d2", "b1", "B1"].map((id) =>
    task({ id: taskId(id), slot: Number(id[1]) }),
  );
  tasks.push(task({ service: serviceKey("shop", "db") }));
  const state = { ...stateAfter(), tasks: new Map(tasks.map((each) => [each.id, each])) };
  t.strictSame(
    tasksOf(state, web).map(({ id }) => id),
    ["B1", "b1", "c1", "d2", "a3"],
  );
  t.strictSame(
    ["B", "a", "b"].map((text) => compareText(text, "a")),
    [-1, 0, 1],
  );
});

t.test("a task is named by its slot, in a global service by its node", async (t) => {
  const third = task({ slot: 3 });
  t.equal(fullTaskName(stateAfter(put()), third), "shop/web.3");
  t.equal(taskName(stateAfter(), third), "web.3", "even if its service is removed");
  const renamed: Command = {
    kind: "admit_node",
    node: clusterNode("n1", { name: "alpha" }),
    nowMs: 5,
  };
  const state = stateAfter(put({ mode: { kind: "global" } }), renamed);
  t.equal(taskName(state, task()), "web.alpha");
  t.equal(
    taskName(state, task({ nodeId: nodeId("n9") })),
    "web.n9",
    "a removed node is shown by its id",
  );
});
