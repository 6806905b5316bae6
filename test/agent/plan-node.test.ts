import t from "tap";
import type { NodePlanInput } from "../../src/agent/node-plan.ts";
import { planNode } from "../../src/agent/plan-node.ts";
import type { Container } from "../../src/agent/runtime/index.ts";
import type { TaskRecord } from "../../src/agent/task-record.ts";
import { taskId } from "../../src/lib/index.ts";
import { task, template } from "../builders.ts";
import {
  container,
  exited,
  health,
  healthCheck,
  noRestart,
  podContainer,
  podTemplate,
  record,
} from "./containers.ts";

const t1 = taskId("t1");
const stopped = [task({ desired: "stopped" })];
const created = { kind: "created" } as const;

function runPlanner(
  containers: readonly Container[],
  { known, ...input }: Partial<NodePlanInput> & { readonly known?: TaskRecord } = {},
) {
  const plan = planNode({
    tasks: [task()],
    templateOf: () => template(),
    containers,
    records: new Map(known === undefined ? [] : [[t1, known]]),
    healthOf: () => undefined,
    isDrained: () => false,
    busy: new Set(),
    now: 900_000,
    monotonicMs: 50_000,
    ...input,
  });
  const steps = plan.actions.flatMap((action) =>
    action.kind === "start"
      ? `start ${action.container.name || action.taskId}`
      : action.containers.map(
          (each) => `${"isKept" in each && each.isKept ? "stop" : "remove"} ${each.id}`,
        ),
  );
  return {
    plan,
    steps,
    record: plan.records.get(t1),
    start: plan.actions.find((action) => action.kind === "start"),
  };
}

t.test("starts tasks in id order", async (t) => {
  const tasks = ["b", "c", "a"].map((id) => task({ id: taskId(id) }));
  t.strictSame(runPlanner([], { tasks }).steps, ["start a", "start b", "start c"]);
});

t.test("schedules the next pass for the end of the earliest restart delay", async (t) => {
  const records = new Map(
    [70_000, 50_001, 80_000, 50_000].map((startAtMs, i) => [
      taskId(`t${i}`),
      record({ startAtMs }),
    ]),
  );
  const { plan, steps } = runPlanner([], {
    records,
    tasks: [...records.keys()].map((id) => task({ id })),
  });
  t.equal(plan.nextWakeMs, 50_001);
  t.strictSame(steps, ["start t3"]);
});

t.test("plans nothing for a task with an action in flight", async (t) => {
  const busy = new Set([t1]);
  const known = record({ runningId: "a" });
  t.strictSame(runPlanner([], { busy, known }).plan, {
    actions: [],
    records: new Map([[t1, known]]),
  });
  t.strictSame(runPlanner([], { busy }).plan, { actions: [], records: new Map() });
  t.strictSame(runPlanner([container("a")], { busy, tasks: [] }).steps, []);
});

t.test("removes an orphan container with a 10 s grace period and no volume owner", async (t) => {
  const request = {
    id: "a",
    isRunning: true,
    isKept: false,
    graceMs: 10_000,
    stopSignal: undefined,
    isLast: false,
    volumeOwner: undefined,
  };
  t.strictSame(runPlanner([container("a")], { tasks: [] }).plan.actions, [
    { kind: "stop", taskId: t1, containers: [request] },
  ]);
});

t.test("records a failure and plans nothing if the template is unknown", async (t) => {
  const found = runPlanner([container("a", { restarts: 2 })], { templateOf: () => undefined });
  t.strictSame(found.steps, []);
  t.strictSame(
    found.record,
    record(
      {
        failure: {
          reason: "start_failed",
          message: "The task's template is missing from the cluster state.",
          details: {},
        },
      },
      { restarts: 2 },
    ),
  );
});

t.test("a stopped task", async (t) => {
  const both = [container("a"), container("b", { state: exited(1) })];

  t.test("drains while any container runs, until the drain timeout", async (t) => {
    const since = (stoppingSinceMs: number) =>
      runPlanner(both, {
        tasks: stopped,
        templateOf: () => undefined,
        known: record({ stoppingSinceMs }),
      });
    t.strictSame([since(40_001).steps, since(40_001).plan.nextWakeMs], [[], 50_001]);
    t.strictSame(since(40_000).steps, ["remove a", "remove b"]);
    t.strictSame(runPlanner(both.slice(1), { tasks: stopped }).steps, ["remove b"]);
    t.strictSame(runPlanner(both, { tasks: stopped }).record, record({ stoppingSinceMs: 50_000 }));
  });

  t.test("without containers keeps its record only if it is final", async (t) => {
    const known = record({ final: "failed" });
    t.equal(runPlanner([], { tasks: stopped, known }).record, known);
    t.strictSame(runPlanner([], { tasks: stopped, known: record() }).plan, {
      actions: [],
      records: new Map(),
    });
  });

  t.test("stops each pod container with its own settings", async (t) => {
    const templateOf = () => podTemplate({ log: { stopGracePeriodMs: 3, stopSignal: "SIGINT" } });
    const { plan } = runPlanner([podContainer("web", exited(0)), podContainer("log")], {
      tasks: stopped,
      templateOf,
      isDrained: () => true,
    });
    const containers = [
      {
        id: "web",
        isRunning: false,
        isKept: false,
        graceMs: 10_000,
        stopSignal: undefined,
        isLast: true,
        volumeOwner: "shop/web.1/web",
      },
      {
        id: "log",
        isRunning: true,
        isKept: false,
        graceMs: 3,
        stopSignal: "SIGINT",
        isLast: false,
        volumeOwner: "shop/web.1/log",
      },
    ];
    t.strictSame(plan.actions, [{ kind: "stop", taskId: t1, containers }]);
  });
});

t.test("a fenced-off task keeps its stopped containers while it is still desired", async (t) => {
  const isFencedOff = () => true;
  const [up, down] = [container("up"), container("down", { state: exited(0), restarts: 2 })];
  t.strictSame(runPlanner([up, down], { isFencedOff }).steps, ["stop up"]);
  t.strictSame(runPlanner([down], { isFencedOff }).plan, {
    actions: [],
    records: new Map([[t1, record({}, { restarts: 2 })]]),
  });
  t.strictSame(runPlanner([up, down], { isFencedOff, tasks: stopped }).steps, ["remove up"]);
  t.strictSame(runPlanner([down], { isFencedOff, tasks: stopped }).steps, ["remove down"]);
});

t.test("a task with a committed result has its containers stopped but kept", async (t) => {
  const tasks = [task({ result: { outcome: "failed", message: "", atMs: 0 } })];
  t.strictSame(runPlanner([podContainer("web", exited(1)), podContainer("log")], { tasks }).steps, [
    "stop log",
  ]);
  t.strictSame(runPlanner([podContainer("web", exited(1))], { tasks }).plan.actions, []);
});

t.test(
  "the running containers of a final task are removed if it failed, and kept if it completed",
  async (t) => {
    const stepsOf = (final: "failed" | "completed", tasks = [task()]) =>
      runPlanner([container("a")], { tasks, known: record({ final, ended: new Set(["a"]) }) })
        .steps;
    t.strictSame(stepsOf("failed"), ["remove a"]);
    t.strictSame(stepsOf("completed"), ["stop a"]);
    t.strictSame(stepsOf("failed", [task({ run: 1 })]), [], "a job's failure is committed first");
    t.strictSame(stepsOf("completed", [task({ run: 1 })]), ["stop a"]);
    const known = record({ final: "completed", ended: new Set(["a"]) });
    t.strictSame(runPlanner([container("a", { state: exited(1) })], { known }).record, known);
  },
);

t.test("a restart reuses the most recent container and removes the others", async (t) => {
  const ended = [1, 2, 0].map((restarts) =>
    container(`c${restarts}`, { restarts, state: exited(1) }),
  );
  const never = container("never", { restarts: 3, state: created });
  const { start } = runPlanner([...ended, never], { known: record({}, { restarts: 3 }) });
  t.strictSame(
    [start?.reuseId, start?.leftovers, start?.restarts],
    ["c2", ["c1", "c0", "never"], 3],
  );
});

t.test("removes leftovers next to a running container", async (t) => {
  const up = container("up", { restarts: 1 });
  t.strictSame(runPlanner([up, container("old", { state: exited(1) })]).steps, ["remove old"]);
  t.strictSame(runPlanner([up]).plan.actions, []);
});

t.test("adopts a container that starts on its own during the restart delay", async (t) => {
  const backingOff = record({ startAtMs: 60_000 }, { restarts: 1 });
  const first = runPlanner([container("a", { state: exited(1) })], { known: backingOff });
  const known = { ...backingOff, ended: new Set(["a"]) };
  t.strictSame([first.steps, first.record], [[], known]);
  t.equal(runPlanner([container("a")], { known }).start?.reuseId, "a");
  t.strictSame(
    runPlanner([container("a")], { known: backingOff }).steps,
    ["stop a"],
    "unless it was never seen stopped",
  );
  const templateOf = () => podTemplate({ a: {} });
  t.strictSame(
    runPlanner([podContainer("a")], { known, templateOf }).steps,
    [],
    "a sidecar does not end the delay",
  );
});

t.test("without a restart policy, only the service's own health check fails a task", async (t) => {
  const finalOf = (overrides: Parameters<typeof template>[0]) =>
    runPlanner([container("a")], {
      healthOf: () => health("unhealthy"),
      templateOf: () => template({ restart: noRestart, ...overrides }),
    }).record?.final;
  t.equal(finalOf({ healthCheck }), "failed");
  t.equal(finalOf({}), undefined);
});

t.test("a pod", async (t) => {
  const volumesFrom = ["setup", "web"].map((name) => ({ container: name, readOnly: true }));
  const templateOf = () => podTemplate({ setup: { role: "init" }, log: { volumesFrom }, last: {} });

  t.test(
    "pulls all images for its first container, and only its own for each later one",
    async (t) => {
      const first = runPlanner([], { templateOf }).start;
      t.strictSame(
        [first?.images, first?.volumesFrom],
        [["setup:1", "web:1", "log:1", "last:1"], []],
      );
      const later = runPlanner([podContainer("web")], { templateOf }).start;
      t.strictSame([later?.images, later?.networkOf], [["log:1"], "web"]);
      t.strictSame(
        later?.volumesFrom,
        [{ containerId: "web", readOnly: true }],
        "only from containers that still exist",
      );
    },
  );

  t.test("takes its failure from the container that exited first", async (t) => {
    const messageOf = (...containers: Container[]) =>
      runPlanner(containers, { templateOf }).record?.failure?.message;
    const log = (finishedAtMs: number) => podContainer("log", exited(2, { finishedAtMs }));
    t.equal(
      messageOf(podContainer("web", exited(1)), log(499)),
      "The container log exited (exit code 2).",
    );
    t.equal(
      messageOf(podContainer("web", exited(1)), log(501)),
      "The container web exited (exit code 1).",
    );
    t.equal(messageOf(log(501)), "The container log exited (exit code 2).");
    t.equal(
      messageOf(podContainer("web"), podContainer("last")),
      "The container log was removed from outside.",
    );
  });

  t.test("records its main container as the running one", async (t) => {
    t.strictSame(
      runPlanner([podContainer("web"), podContainer("log")], { templateOf }).record,
      record({ runningId: "web", runningSinceMs: 100, ended: new Set() }),
    );
  });
});
