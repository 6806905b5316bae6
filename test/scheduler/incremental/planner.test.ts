import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { IncrementalPlanner } from "../../../src/scheduler/incremental/planner.ts";
import { defaultSchedulerSettings } from "../../../src/scheduler/scheduler-view.ts";
import { template } from "../../builders.ts";
import { FakeCluster, web } from "../fake-cluster.ts";
import { draining, manyTasks, now, PlanFixture, sized } from "../plan-fixture.ts";
import { runSteps } from "../steps.ts";
import { updateStrategies } from "../update-strategies.ts";

const one = { kind: "replicated", replicas: 1 } as const;

function plannedDuring(cluster: FakeCluster, ms: number): string[] {
  const planned = new Set<string>();
  cluster.run(ms, () => {
    for (const key of cluster.lastPlanned) planned.add(key.replace("shop/", ""));
  });
  return [...planned].sort();
}

function pass(
  planner: IncrementalPlanner,
  { state, observations }: Pick<PlanFixture, "state" | "observations">,
  atMs = now,
) {
  let ids = 0;
  const input = {
    state,
    observations,
    now: atMs,
    settings: defaultSchedulerSettings,
    leaderSinceMs: 0,
  };
  return runSteps(
    planner.plan(input, () => {
      ids += 1;
      return taskId(`new${ids}`);
    }),
  );
}

/** `web`, and converged services with one task each on their own nodes. */
function withOthers(count: number): PlanFixture {
  const names = Array.from({ length: count }, (_, i) => `s${i + 1}`);
  const tasks = manyTasks(count, (n) => ({ of: `s${n}`, on: `s${n}` }));
  const fixture = new PlanFixture(
    {},
    { ...tasks, a: {} },
    Object.fromEntries(names.map((name) => [name, {}])),
  );
  for (const name of names) fixture.withService(name);
  return fixture;
}

t.test("scaling a service plans no converged service of any kind", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], {
    behaviourOf: (_, { run }) => (run === undefined ? "serves" : "completes"),
  });
  const job = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const needs = (service: string) => [
    { service, condition: "healthy", restart: true, isRequired: true } as const,
  ];
  cluster.put();
  for (const [i, strategy] of Object.values(updateStrategies).entries())
    cluster.put({ name: `s${i}`, mode: one, ...strategy });
  cluster.put({ name: "global", mode: { kind: "global" } });
  cluster.put({ name: "job", mode: job });
  cluster.put({
    name: "cron",
    mode: job,
    schedule: { cron: "0 3 * * *", timezone: "UTC", overlap: "forbid", isSuspended: false },
  });
  cluster.put({
    name: "db",
    mode: one,
    template: template({
      mounts: [{ kind: "volume", source: "data", target: "/data", readOnly: false }],
    }),
  });
  cluster.put({ name: "client", dependsOn: needs("db") });
  cluster.put({ name: "waiting", dependsOn: needs("absent") });
  cluster.run(30_000);
  cluster.scale(5);
  t.strictSame(plannedDuring(cluster, 5_000), ["web"]);
  t.equal(cluster.serving().length, 5);
  t.strictSame([...cluster.lastPlan.explanations.keys()], [serviceKey("shop", "waiting")]);
});

t.test("a failed node affects only its services, and none once they have moved", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  for (const name of ["a", "b", "c"]) cluster.put({ name, mode: one });
  cluster.run(10_000);
  cluster.setMember("n2", "failed");
  t.strictSame(plannedDuring(cluster, 30_000), ["b"]);
  t.strictSame(plannedDuring(cluster, 5_000), []);
});

t.test("one change takes as many steps among 200 services and nodes as among 2", async (t) => {
  const [small, large] = [2, 200].map((count) => {
    const [planner, fixture] = [new IncrementalPlanner(), withOthers(count)];
    pass(planner, fixture);
    return pass(planner, fixture.withService("web", { replicas: 2 }));
  });
  t.strictSame([large?.count, large?.planned], [small?.count, [web]]);
});

t.test("a report that is sent again whole plans nothing", async (t) => {
  const [planner, fixture] = [new IncrementalPlanner(), withOthers(2)];
  pass(planner, fixture);
  t.strictSame(
    pass(planner, { ...fixture, observations: structuredClone(fixture.observations) }).planned,
    [],
  );
});

t.test("resyncs cover all services in turn", async (t) => {
  const [planner, fixture] = [new IncrementalPlanner(), withOthers(149)];
  pass(planner, fixture);
  const rounds = [1, 2, 3].map(() => {
    planner.resync();
    return pass(planner, fixture).planned;
  });
  t.strictSame(
    rounds.map(({ length }) => length),
    [50, 50, 50],
  );
  t.equal(new Set(rounds.flat()).size, 150);
});

t.test("a resync repairs a missed change", async (t) => {
  const [planner, fixture] = [new IncrementalPlanner(), new PlanFixture({}, { a: {} })];
  const members = new Map(fixture.observations.members);
  const cluster = { ...fixture, observations: { ...fixture.observations, members } };
  pass(planner, cluster);
  // A change in place is invisible to a comparison by identity.
  members.set(nodeId("n1"), { status: "failed", sinceMs: 0 });
  t.equal(pass(planner, cluster).result.command, undefined);
  planner.resync();
  t.equal(pass(planner, cluster).result.command?.create.length, 1);
});

t.test("a deadline that had passed applies again when the clock goes back", async (t) => {
  const planner = new IncrementalPlanner();
  const fixture = new PlanFixture(
    { mode: { kind: "global" } },
    { a: {}, b: { on: "n2" } },
    { n1: { status: "failed", sinceMs: now - 5_000 } },
  );
  t.strictSame(
    [now, now - 1].map((atMs) => pass(planner, fixture, atMs).result.nextWakeMs),
    [undefined, now],
  );
});

t.test("a pass that is cut short gives no capacity to lower priorities", async (t) => {
  const planner = new IncrementalPlanner();
  const fixture = withOthers(300)
    .withService("low")
    .withService("urgent", { replicas: 400, placement: { constraints: [], priority: 1 } });
  const { planned, result } = pass(planner, fixture);
  t.strictSame([planned, result.command?.create.length], [["shop/urgent"], 249]);
  const next = pass(planner, fixture.withService("urgent", { replicas: 0 })).result;
  t.strictSame(
    next.command?.create.map(({ service }) => service),
    ["shop/low"],
  );
});

t.test("replicas that fit nowhere share one check of the nodes", async (t) => {
  const fixture = new PlanFixture(
    { replicas: 3, template: { reservations: { cpuMillis: 2 } } },
    {},
    { n1: sized(1), n2: sized(1) },
  );
  const pending = pass(new IncrementalPlanner(), fixture).result.explanations.get(web) ?? [];
  t.strictSame([pending.length, new Set(pending.map(({ nodes }) => nodes)).size], [3, 1]);
});

t.test("a drain is planned before any report changes", async (t) => {
  const [planner, fixture] = [new IncrementalPlanner(), new PlanFixture({}, { a: {} })];
  pass(planner, fixture);
  const { nodes } = new PlanFixture({}, {}, { n1: draining }).state;
  fixture.state = { ...fixture.state, nodes };
  t.equal(pass(planner, fixture).result.command?.create[0]?.nodeId, "n2");
});

t.test("a preempted service is planned in the same pass", async (t) => {
  const large = { template: { reservations: { cpuMillis: 1_000 } } };
  const planner = new IncrementalPlanner();
  const fixture = new PlanFixture(large, { a: {} }, { n1: sized(1_000), n2: sized(1) });
  pass(planner, fixture);
  fixture.withService("urgent", { ...large, placement: { constraints: [], priority: 1 } });
  t.strictSame([...pass(planner, fixture).result.explanations.keys()], ["shop/urgent", web]);
});

t.test("a node's usage follows the templates of its tasks", async (t) => {
  const large = { template: { reservations: { cpuMillis: 1_000 } } };
  const planner = new IncrementalPlanner();
  const fixture = new PlanFixture(large, { a: {} }, { n1: sized(1_000), n2: sized(1) });
  t.equal(pass(planner, fixture.withService("other", large)).result.command, undefined);
  t.equal(pass(planner, fixture.withService("web")).result.command?.create.length, 1);
});

t.test("a change of the storage records plans the services with an empty slot", async (t) => {
  const dependsOn = [
    { service: "absent", condition: "started", restart: false, isRequired: true } as const,
  ];
  const planner = new IncrementalPlanner();
  const fixture = withOthers(2).withService("waiting", { dependsOn });
  pass(planner, fixture);
  fixture.state = { ...fixture.state, storage: new Map() };
  t.strictSame(pass(planner, fixture).planned, ["shop/waiting"]);
});
