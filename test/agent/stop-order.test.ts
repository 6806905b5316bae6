import t from "tap";
import { suspendLimitMs, type TaskMode } from "../../src/agent/shutdown.ts";
import { Cell, nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import { maxClusterVersion } from "../../src/model/state/fsm/cluster-version.ts";
import type { Command, Member, Observations } from "../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template, updateTasks } from "../builders.ts";
import { reportEntry, taskStatus } from "../model/state/reports.ts";
import { AgentHarness } from "./harness.ts";

type ProjectService = {
  readonly needs?: readonly string[];
  /** How long it takes to exit after its stop signal. */
  readonly exitMs?: number;
  readonly graceMs?: number;
  readonly node?: string;
};

const chain = {
  web: { needs: ["api"], exitMs: 4_000 },
  api: { needs: ["db"], exitMs: 2_000 },
  db: {},
  cache: {},
};
const inOrder = { web: 0, cache: 0, api: 4, db: 6 };

const keyOf = (name: string) => serviceKey("shop", name);
const stop = (...names: readonly string[]) =>
  updateTasks({ stop: names.map((name) => ({ id: taskId(name), reason: "test" })) });
const remove = (...names: readonly string[]): Command => ({
  kind: "remove_services",
  services: names.map(keyOf),
});

/** Runs one task of each service on n1, unless it names n2. A task has its service's name as id. */
async function startProject(services: Readonly<Record<string, ProjectService>>) {
  const signalledAtMs = new Map<string, number>();
  const node = new AgentHarness({
    host: {
      program: ({ request, onSignal, exit }) =>
        onSignal(() => {
          signalledAtMs.set(request.taskId, node.clock.monotonic());
          const { exitMs = 0 } = services[request.taskId] ?? {};
          const { signal } = new AbortController();
          if (exitMs < Infinity) void node.clock.sleep(exitMs, { signal }).then(() => exit(0));
        }),
    },
  });
  const entries = Object.entries(services);
  const specs = entries.map(([name, { needs = [], graceMs = 10_000 }]) =>
    serviceSpec({
      name,
      mode: { kind: "replicated", replicas: 1 },
      template: template({ stopGracePeriodMs: graceMs }),
      dependsOn: needs.map((service) => ({
        service,
        condition: "started",
        isRequired: true,
        restart: false,
      })),
    }),
  );
  const create = entries.map(([name, { node = "n1" }]) =>
    task({ id: taskId(name), service: keyOf(name), nodeId: nodeId(node) }),
  );
  const apply = (...commands: readonly Command[]) =>
    node.state.set(applyAll(commands, node.state.get()));
  node.state.set({ ...clusterOf("n1", "n2"), rules: maxClusterVersion });
  apply({ kind: "put_services", specs, nowMs: 0 }, updateTasks({ create }));

  const observations = new Cell<Observations>({ members: new Map(), reports: new Map() });
  const reportOfN2 = (running: readonly string[], status: Member["status"] = "alive") => {
    const tasks = running.map((name) => taskStatus({ taskId: taskId(name), containerId: name }));
    observations.set({
      members: new Map([[nodeId("n2"), { status, sinceMs: 0 }]]),
      reports: new Map([reportEntry("n2", { tasks })]),
    });
  };
  reportOfN2(create.filter((each) => each.nodeId === "n2").map(({ id }) => id));
  const taskMode = new Cell<TaskMode>("normal");
  const agent = await node.start({ taskMode, observations, drained: () => true });
  await node.clock.advance(1_000);
  const sinceMs = node.clock.monotonic();
  return {
    node,
    agent,
    taskMode,
    apply,
    reportOfN2,
    /** Lets time pass, and returns the second in which each task got its stop signal. */
    async signalsAfter(durationMs: number) {
      await node.clock.advance(durationMs);
      const seconds = [...signalledAtMs].map(([id, atMs]) => [
        id,
        Math.floor((atMs - sinceMs) / 1_000),
      ]);
      return Object.fromEntries(seconds);
    },
    [Symbol.asyncDispose]: () => node[Symbol.asyncDispose](),
  };
}

const ways: Record<string, readonly Command[]> = {
  "one plan of the scheduler": [stop(...Object.keys(chain))],
  "one removal": [remove(...Object.keys(chain))],
  "a removal each": ["web", "api", "db", "cache"].map((name) => remove(name)),
  "the removal of their namespace": [{ kind: "remove_namespace", namespace: "shop" }],
};
for (const [way, commands] of Object.entries(ways)) {
  t.test(`services that stop by ${way} outlast their dependents`, async (t) => {
    await using project = await startProject(chain);
    project.apply(...commands);
    t.strictSame(await project.signalsAfter(60_000), inOrder);
  });
}

t.test("a shutdown stops services after their dependents", async (t) => {
  await using project = await startProject(chain);
  project.taskMode.set("suspended");
  t.strictSame(await project.signalsAfter(60_000), inOrder);
  t.ok(project.agent.isSuspended);
});

t.test("a service waits for no dependent that keeps running", async (t) => {
  await using project = await startProject(chain);
  project.apply(remove("db"));
  t.strictSame(await project.signalsAfter(60_000), { db: 0 });
});

t.test("a removed service waits for a dependent behind one that has no task", async (t) => {
  await using project = await startProject(chain);
  project.apply(stop("api"), updateTasks({ forget: [taskId("api")] }), remove("web", "api", "db"));
  t.strictSame(await project.signalsAfter(60_000), { web: 0, api: 0, db: 4 });
});

t.test("the services of a cycle stop together, and before what they need", async (t) => {
  const exitMs = 3_000;
  await using project = await startProject({
    a: { needs: ["b"], exitMs },
    b: { needs: ["a", "db"], exitMs },
    db: {},
  });
  project.taskMode.set("suspended");
  t.strictSame(await project.signalsAfter(60_000), { a: 0, b: 0, db: 3 });
});

t.test("a shutdown leaves every dependency its grace period within the limit", async (t) => {
  await using project = await startProject({
    web: { needs: ["api"], exitMs: Infinity, graceMs: 600_000 },
    api: { needs: ["db"], exitMs: Infinity, graceMs: 20_000 },
    db: { graceMs: 60_000 },
  });
  project.taskMode.set("suspended");
  t.strictSame(await project.signalsAfter(suspendLimitMs), { web: 0, api: 65, db: 85 });
  await project.node.clock.advance(600_000);
});

t.test("a task whose lease runs out waits for no dependent", async (t) => {
  await using project = await startProject(chain);
  project.apply(stop("web", "api", "db"));
  await project.node.clock.advance(1_000);
  project.node.fencedOff.set(new Set([taskId("db")]));
  t.strictSame(await project.signalsAfter(60_000), { web: 0, db: 1, api: 4 });
});

const apart = { worker: { needs: ["db"], node: "n2" }, db: {} };
const news: Record<string, readonly [readonly string[], Member["status"], number]> = {
  "has exited": [[], "alive", 7],
  "has lost its node": [["worker"], "suspect", 7],
  "has overrun its time to drain and stop": [["worker"], "alive", 25],
};
for (const [event, [running, status, second]] of Object.entries(news)) {
  t.test(`a service stops once its dependent on another node ${event}`, async (t) => {
    await using project = await startProject(apart);
    project.apply(remove("worker", "db"));
    t.strictSame(await project.signalsAfter(7_000), {});
    project.reportOfN2(running, status);
    t.strictSame(await project.signalsAfter(60_000), { db: second });
  });
}

t.test("a shutdown waits for a dependent elsewhere only if that host goes down too", async (t) => {
  await using alone = await startProject(apart);
  alone.taskMode.set("suspended");
  t.strictSame(await alone.signalsAfter(7_000), { db: 0 });

  await using both = await startProject(apart);
  both.apply({ kind: "announce_shutdown", nodeId: nodeId("n2"), phase: "stopping", sinceMs: 0 });
  both.taskMode.set("suspended");
  t.strictSame(await both.signalsAfter(7_000), {});
  both.reportOfN2([]);
  t.strictSame(await both.signalsAfter(1_000), { db: 7 });
});

t.test("on a drained node, a service outlasts a dependent that is still moving", async (t) => {
  await using project = await startProject({ worker: { needs: ["db"], exitMs: 2_000 }, db: {} });
  const successor = task({
    id: taskId("next"),
    service: keyOf("worker"),
    nodeId: nodeId("n2"),
    replaces: taskId("worker"),
  });
  project.apply(
    { kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" },
    updateTasks({ create: [successor] }),
    stop("db"),
  );
  await project.node.clock.advance(3_000);
  project.apply(stop("worker"));
  t.strictSame(await project.signalsAfter(60_000), { worker: 3, db: 5 });
});

t.test("a replica whose service stays available waits for no dependent", async (t) => {
  await using project = await startProject(chain);
  const other = task({ id: taskId("db2"), service: keyOf("db"), slot: 2, nodeId: nodeId("n2") });
  project.apply(updateTasks({ create: [other] }), stop("api", "db"));
  t.strictSame(await project.signalsAfter(60_000), { api: 0, db: 0 });
});
