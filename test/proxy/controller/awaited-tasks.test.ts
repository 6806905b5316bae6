import t from "tap";
import { nodeId, type TaskId, taskId } from "../../../src/lib/index.ts";
import type { ClusterState, Observations, TaskStatus } from "../../../src/model/state/index.ts";
import { maxAwaitedTasks } from "../../../src/model/state/index.ts";
import {
  isConfirmationAwaited,
  listAwaitedTasks,
} from "../../../src/proxy/controller/awaited-tasks.ts";
import { applyAll, clusterOf, serviceSpec, task, template } from "../../builders.ts";

const n1 = nodeId("n1");

/** `web` at revision 2, with old and new tasks on n1. */
function rolloutState(
  tasks: readonly { readonly id: string; readonly revision: number }[],
): ClusterState {
  const put = (image: string) =>
    ({
      kind: "put_services",
      specs: [
        serviceSpec({
          template: template({ image }),
          ingress: [{ host: "web.test", path: "/", port: 80 }],
        }),
      ],
      nowMs: 0,
    }) as const;
  const state = applyAll([put("web:1"), put("web:2")], clusterOf("n1"));
  const made = tasks.map(({ id, revision }, i) =>
    task({ id: taskId(id), revision, slot: i + 1, createdAtIndex: 10 + i }),
  );
  return { ...state, tasks: new Map(made.map((each) => [each.id, each])) };
}

function observe(serving: readonly string[], status: "alive" | "failed" = "alive"): Observations {
  const tasks = serving.map(
    (id): TaskStatus => ({
      taskId: taskId(id),
      phase: "running",
      health: "none",
      restarts: 0,
      endpoints: [],
      hostPorts: [],
      message: "",
      sinceMs: 0,
    }),
  );
  const report = {
    nodeId: n1,
    skeinVersion: "0",
    runtime: "memory",
    runtimeVersion: "0",
    platform: { os: "linux", arch: "amd64" },
    capacity: { cpuMillis: 1, memoryBytes: 1 },
    httpPort: 80,
    routesIndex: 0,
    appliedIndex: 0,
    tasks,
  };
  return {
    members: new Map([[n1, { status, sinceMs: 0 }]]),
    reports: new Map([[n1, report]]),
  };
}

const both = [
  { id: "old", revision: 1 },
  { id: "new", revision: 2 },
];

t.test("the tasks that a rollout awaits", async (t) => {
  const cases: readonly (readonly [
    name: string,
    state: ClusterState,
    observations: Observations,
    expected: readonly string[],
  ])[] = [
    ["include a new task that is not serving", rolloutState(both), observe(["old"]), ["new"]],
    ["exclude a new task once it serves", rolloutState(both), observe(["old", "new"]), []],
    ["include a task on a failed node", rolloutState(both), observe(["new"], "failed"), ["new"]],
    ["are empty if all tasks are new", rolloutState([{ id: "new", revision: 2 }]), observe([]), []],
    ["exclude old tasks", rolloutState(both), observe(["new"]), []],
  ];
  for (const [name, state, observations, expected] of cases) {
    t.test(name, async (t) => {
      t.strictSame(listAwaitedTasks(state, observations), expected as readonly TaskId[]);
    });
  }

  t.test("are capped", async (t) => {
    const many = Array.from({ length: 200 }, (_, i) => ({ id: `t${i}`, revision: 2 }));
    const state = rolloutState([{ id: "old", revision: 1 }, ...many]);
    t.equal(listAwaitedTasks(state, observe([])).length, maxAwaitedTasks);
  });

  t.test("are unacknowledged until the routes include the new task's index", async (t) => {
    const isAwaited = (state: ClusterState, routesIndex: number, awaited: TaskId[] = []) =>
      isConfirmationAwaited(
        { state, observations: observe([]) },
        { routesIndex: 12, awaited },
        { routesIndex },
      );
    t.equal(isAwaited(rolloutState(both), 10), true);
    t.equal(isAwaited(rolloutState(both), 10, [taskId("new")]), false, "it does not serve yet");
    t.equal(isAwaited(rolloutState(both), 11), false);
    t.equal(isAwaited(rolloutState(both), 11, [taskId("new")]), true, "it no longer serves");
    t.equal(isAwaited(rolloutState([{ id: "new", revision: 2 }]), 0), false);
  });
});
