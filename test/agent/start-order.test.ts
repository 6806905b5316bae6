import t from "tap";
import type { TaskIncident } from "../../src/agent/incident.ts";
import type { TaskMode } from "../../src/agent/shutdown.ts";
import { absentDependencyWaitMs, startingDependencyWaitMs } from "../../src/agent/start-order.ts";
import { Cell, nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import type { DependencySpec, ServiceSpec } from "../../src/model/spec/index.ts";
import { maxClusterVersion } from "../../src/model/state/fsm/cluster-version.ts";
import type { Member, Observations, Task, TaskStatus } from "../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { reportEntry, taskStatus } from "../model/state/reports.ts";
import { AgentHarness } from "./harness.ts";

type ProjectService = {
  readonly needs?: readonly string[];
  readonly how?: Partial<DependencySpec>;
  /** How long after each start its health check begins to pass. */
  readonly readyMs?: number;
  readonly node?: string;
  readonly spec?: Partial<ServiceSpec>;
};

const chain = {
  web: { needs: ["api"] },
  api: { needs: ["db"], readyMs: 3_500 },
  db: { readyMs: 9_500 },
  cache: {},
};
const inOrder = { db: 0, cache: 0, api: 9, web: 13 };
const absentSeconds = absentDependencyWaitMs / 1_000;

function specOf(name: string, { needs = [], how, readyMs, spec }: ProjectService): ServiceSpec {
  const timing = { intervalMs: 1_000, startIntervalMs: 1_000, timeoutMs: 1_000, retries: 3 };
  const test = { kind: "command" as const, argv: ["check"] };
  const healthCheck = { test, ...timing, startPeriodMs: 3_600_000 };
  const required = { condition: "healthy", isRequired: true, restart: false } as const;
  return serviceSpec({
    name,
    mode: { kind: "replicated", replicas: 1 },
    template: template(readyMs === undefined ? {} : { healthCheck }),
    dependsOn: needs.map((service) => ({ service, ...required, ...how })),
    ...spec,
  });
}

/** Runs one task of each service on n1, unless it names n2. A task has its service's name as id. */
async function startProject(services: Readonly<Record<string, ProjectService>>) {
  const starts: { readonly name: string; readonly atMs: number }[] = [];
  let isFirstBoot = true;
  const node: AgentHarness = new AgentHarness({
    host: {
      program: ({ request }) =>
        void starts.push({ name: request.taskId, atMs: node.clock.monotonic() }),
      exec: ({ taskId: name }) => {
        const { atMs = 0 } = starts.findLast((each) => each.name === name) ?? {};
        const isReady = node.clock.monotonic() - atMs >= (services[name]?.readyMs ?? 0);
        return { exitCode: isFirstBoot || isReady ? 0 : 1, output: "" };
      },
    },
  });
  const entries = Object.entries(services);
  const specs = entries.map(([name, service]) => specOf(name, service));
  const cluster = { ...clusterOf("n1", "n2"), rules: maxClusterVersion };
  node.state.set(applyAll([{ kind: "put_services", specs, nowMs: 0 }], cluster));
  const observations = new Cell<Observations>({ members: new Map(), reports: new Map() });
  const taskMode = new Cell<TaskMode>("normal");
  const incidents: TaskIncident[] = [];
  const options = {
    observations,
    taskMode,
    suspendedRuns: new Cell<readonly string[]>([]),
    onIncident: (incident: TaskIncident) => void incidents.push(incident),
  };
  let agent = await node.start(options);
  const tasks = entries
    .filter(([, { spec }]) => spec?.mode === undefined)
    .map(([name, { node = "n1" }]) =>
      task({ id: taskId(name), service: serviceKey("shop", name), nodeId: nodeId(node) }),
    );
  node.setTasks(...tasks);
  await node.clock.advance(5_000);
  isFirstBoot = false;
  const sinceMs = node.clock.monotonic();
  const firstStarts = starts.length;
  return {
    node,
    tasks,
    taskMode,
    incidents,
    statusOf: (name: string) => agent.statuses.get().find((each) => each.taskId === name),
    reportOfN2(db: Partial<TaskStatus>, status: Member["status"] = "alive") {
      observations.set({
        members: new Map([[nodeId("n2"), { status, sinceMs: 0 }]]),
        reports: new Map([
          reportEntry("n2", { tasks: [taskStatus({ taskId: taskId("db"), ...db })] }),
        ]),
      });
    },
    async restartDaemon(meanwhile: () => void) {
      await agent[Symbol.asyncDispose]();
      meanwhile();
      taskMode.set("normal");
      agent = await node.start(options);
    },
    /** Lets time pass, and returns the second in which each container has started again. */
    async startsAfter(durationMs: number) {
      await node.clock.advance(durationMs);
      const seconds = starts
        .slice(firstStarts)
        .map(({ name, atMs }) => [name, Math.floor((atMs - sinceMs) / 1_000)]);
      return Object.fromEntries(seconds);
    },
    [Symbol.asyncDispose]: () => node[Symbol.asyncDispose](),
  };
}

type Project = Awaited<ReturnType<typeof startProject>>;

const outages: Record<string, (project: Project) => Promise<void>> = {
  "a power loss": (project) => project.restartDaemon(() => project.node.host.reboot()),
  "a planned reboot": async (project) => {
    project.taskMode.set("suspended");
    await project.node.clock.advance(0);
    await project.restartDaemon(() => undefined);
  },
  "a boot without containers": (project) =>
    project.restartDaemon(() => {
      for (const { id } of project.node.running) project.node.host.remove(id);
    }),
  "an engine restart": async ({ node }) => node.host.reboot({ exitCode: 0 }),
};
for (const [outage, cause] of Object.entries(outages)) {
  t.test(`after ${outage}, services start in their order`, async (t) => {
    await using project = await startProject(chain);
    await cause(project);
    t.strictSame(await project.startsAfter(30_000), inOrder);
    t.strictSame(project.incidents, []);
  });
}

t.test("a waiting task names its dependency, until it starts", async (t) => {
  await using project = await startProject(chain);
  project.node.host.reboot();
  await project.startsAfter(5_000);
  t.has(project.statusOf("api"), { reason: "awaiting_dependency", details: { dependency: "db" } });
  t.match(project.statusOf("api")?.message, /ended with .* It waits for db to be healthy\.$/);
  await project.startsAfter(20_000);
  t.equal(project.statusOf("api")?.reason, "interrupted");
});

t.test("the containers of a pod wait together", async (t) => {
  const pod = { main: "api", others: [{ ...template(), name: "log", role: "companion" } as const] };
  const api = { needs: ["db"], spec: { template: template({ pod }) } };
  await using project = await startProject({ api, db: chain.db });
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(9_000), { db: 0 });
  t.strictSame(await project.startsAfter(9_000), { db: 0, api: 9 });
  t.equal(project.node.running.length, 3);
});

t.test("a container that has survived the daemon, and then exits, restarts at once", async (t) => {
  await using project = await startProject({ api: { needs: ["db"] }, db: { node: "n2" } });
  await project.restartDaemon(() => undefined);
  project.node.crash();
  t.strictSame(await project.startsAfter(5_000), { api: 0 });
});

t.test("service_started waits for no health check", async (t) => {
  const api = { needs: ["db"], how: { condition: "started" } } as const;
  await using project = await startProject({ api, db: chain.db });
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(5_000), { db: 0, api: 0 });
});

t.test("a service waits for the database of its migration", async (t) => {
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  await using project = await startProject({
    api: { needs: ["migrate"], how: { condition: "completed" } },
    migrate: { needs: ["db"], spec: { mode } },
    db: chain.db,
  });
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(30_000), { db: 0, api: 9 });
});

t.test("the services of a cycle start together, and after what they need", async (t) => {
  await using project = await startProject({
    a: { needs: ["b", "db"] },
    b: { needs: ["a", "db"] },
    db: chain.db,
  });
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(30_000), { db: 0, a: 9, b: 9 });
});

t.test("nothing waits for a service that is absent, stopped, off or optional", async (t) => {
  await using project = await startProject({
    api: { needs: ["absent", "stopped", "off"] },
    web: { needs: ["db"], how: { isRequired: false } },
    stopped: { node: "n2", spec: { isStopped: true } },
    off: { spec: { mode: { kind: "replicated", replicas: 0 } } },
    db: { node: "n2" },
  });
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(5_000), { api: 0, web: 0 });
  t.strictSame(project.incidents, []);
});

t.test("a service waits for a dependency on a node that boots later", async (t) => {
  await using project = await startProject({ api: { needs: ["db"] }, db: { node: "n2" } });
  project.reportOfN2({ health: "healthy" }, "failed");
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(50_000), {}, "a report from before the boot is ignored");
  project.reportOfN2({ health: "starting" });
  t.strictSame(await project.startsAfter(155_000), {}, "one that is starting gets more time");
  project.reportOfN2({ health: "healthy" });
  t.strictSame(await project.startsAfter(5_000), { api: 205 });
});

t.test("if a dependency never returns, the others still start in their order", async (t) => {
  await using project = await startProject({ ...chain, db: { node: "n2" } });
  project.node.host.reboot();
  t.strictSame(await project.startsAfter(absentDependencyWaitMs + 10_000), {
    cache: 0,
    api: absentSeconds,
    web: absentSeconds + 3,
  });
  matchWhole(t, project.incidents, [
    { taskId: "api", reason: "DependencyTimeout", message: /120 s for db to be healthy/ },
  ]);
});

const unready: readonly (readonly [string, Partial<TaskStatus>, number])[] = [
  ["keeps starting", { health: "starting" }, startingDependencyWaitMs],
  ["is unhealthy", { health: "unhealthy" }, absentDependencyWaitMs],
  ["cannot start", { phase: "preparing", startFailures: 1 }, absentDependencyWaitMs],
];
for (const [problem, status, limitMs] of unready) {
  t.test(`the wait for a dependency that ${problem} has a limit`, async (t) => {
    await using project = await startProject({ api: { needs: ["db"] }, db: { node: "n2" } });
    project.reportOfN2(status);
    project.node.host.reboot();
    t.strictSame(await project.startsAfter(limitMs + 5_000), { api: limitMs / 1_000 });
  });
}

for (const [state, second] of [
  ["failed", absentSeconds],
  ["alive", 0],
] as const) {
  t.test(
    `the successor of a task on a node that is ${state} starts after ${second} s`,
    async (t) => {
      const services = { api: { needs: ["db"], node: "n2" }, db: { node: "n2" } };
      await using project = await startProject(services);
      project.reportOfN2({ health: "unhealthy" }, state);
      const successor: Task = task({
        id: taskId("next"),
        service: serviceKey("shop", "api"),
        replaces: taskId("api"),
      });
      project.node.setTasks(...project.tasks, successor);
      t.strictSame(await project.startsAfter(absentDependencyWaitMs + 5_000), { next: second });
    },
  );
}
