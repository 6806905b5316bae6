import t from "tap";
import { wasDependencyDown } from "../../src/agent/dependency-outage.ts";
import { Cell, nodeId, serviceKey } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { applyAll, serviceSpec, template } from "../builders.ts";
import { parseValid } from "../compose/parse.ts";
import { FakeCluster } from "../scheduler/fake-cluster.ts";
import { AgentHarness, only } from "./harness.ts";

const key = (name: string) => serviceKey("shop", name);

/** A running project whose `web` is on n1, and whose `db` is on n2. */
function deploy(others: object) {
  const cluster = new FakeCluster(["n1", "n2"]);
  const services = {
    web: { image: "web", depends_on: ["db"], "x-machines": ["n1"] },
    db: { image: "db", "x-machines": ["n2"] },
    ...others,
  };
  const specs = parseValid(JSON.stringify({ name: "shop", services })).services;
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
  cluster.run(30_000);
  const isDown = () => {
    const { state, observations, now } = cluster;
    return wasDependencyDown({ state, observations, self: nodeId("n1") }, key("web"), now - 10_000);
  };
  const setDbHealth = (health: "healthy" | "unhealthy") => {
    for (const { id } of cluster.running(key("db")))
      cluster.setStatus(id, { health, sinceMs: cluster.now });
    cluster.run(500);
  };
  return { cluster, isDown, setDbHealth };
}

t.test("a dependency is down while unhealthy, and until it has served long enough", async (t) => {
  const { cluster, isDown, setDbHealth } = deploy({});
  t.equal(isDown(), false);
  setDbHealth("unhealthy");
  t.equal(isDown(), true);
  setDbHealth("healthy");
  t.equal(isDown(), true, "it has only just recovered");
  cluster.run(10_000);
  t.equal(isDown(), false);
});

t.test("a dependency of a dependency counts", async (t) => {
  const { isDown, setDbHealth } = deploy({
    web: { image: "web", depends_on: ["api"] },
    api: { image: "api", depends_on: ["db"] },
  });
  setDbHealth("unhealthy");
  t.equal(isDown(), true);
});

const outages: Record<string, (cluster: FakeCluster) => void> = {
  "its node is suspect": (cluster) => cluster.setMember("n2", "suspect"),
  "its node has failed": (cluster) => cluster.setMember("n2", "failed"),
  "it was removed": (cluster) => cluster.submit({ kind: "remove_services", services: [key("db")] }),
  "it was scaled to 0": (cluster) =>
    cluster.submit({ kind: "scale_service", service: key("db"), replicas: 0, nowMs: cluster.now }),
};

for (const [name, begin] of Object.entries(outages)) {
  t.test(`a dependency is down if ${name}`, async (t) => {
    const { cluster, isDown } = deploy({});
    begin(cluster);
    cluster.run(1_000);
    t.equal(isDown(), true);
  });
}

t.test("a dependency is not down if one of its replicas serves", async (t) => {
  const { cluster, isDown } = deploy({ db: { image: "db", scale: 2 } });
  cluster.setMember("n2", "failed");
  t.equal(isDown(), false);
});

t.test("a job and a disabled service are never down", async (t) => {
  const job = { image: "db", deploy: { mode: "replicated-job" } };
  t.equal(deploy({ db: job }).isDown(), false, "a job");
  t.equal(deploy({ db: { image: "db", scale: 0 } }).isDown(), false, "a disabled service");
});

const healthCheck = {
  test: { kind: "tcp", port: 80 },
  intervalMs: 1_000,
  timeoutMs: 1_000,
  retries: 2,
  startPeriodMs: 0,
  startIntervalMs: 1_000,
} as const;

/** Starts an agent whose only container has been healthy, and has then failed for two minutes. */
async function failFor2Minutes(harness: AgentHarness, settings: Partial<ServiceSpec>) {
  const change = (keys: Partial<ServiceSpec>) => {
    const specs = [serviceSpec({ template: template({ healthCheck }), ...keys })];
    harness.state.set(applyAll([{ kind: "put_services", specs, nowMs: 0 }], harness.state.get()));
  };
  change(settings);
  const observations = new Cell({ members: new Map(), reports: new Map() });
  const agent = await harness.start({ observations });
  await harness.clock.advance(3_000);
  harness.probeResult = { kind: "failed", message: "refused" };
  await harness.clock.advance(120_000);
  return { change, status: () => only(agent.statuses.get()) };
}

const reasonsToKeep: Record<string, Partial<ServiceSpec>> = {
  "its dependency is missing": {
    dependsOn: [{ service: "db", condition: "started", isRequired: true, restart: false }],
  },
  "its check only reports": { onlyReportsHealth: true },
};

for (const [name, settings] of Object.entries(reasonsToKeep)) {
  t.test(`an unhealthy container is reported, and not restarted while ${name}`, async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    const { change, status } = await failFor2Minutes(harness, settings);
    t.match(status(), { phase: "running", health: "unhealthy", restarts: 0 });
    change({});
    await harness.clock.advance(31_000);
    t.equal(status().restarts, 1, "afterwards it is restarted");
  });
}

const dataMount = {
  kind: "volume",
  source: "shop_data",
  target: "/data",
  readOnly: false,
} as const;

async function neverPassFor10Minutes(harness: AgentHarness) {
  harness.probeResult = { kind: "failed", message: "recovering" };
  const agent = await harness.start();
  await harness.clock.advance(600_000);
  return () => only(agent.statuses.get());
}

t.test("a task with data is not restarted until it has been healthy", async (t) => {
  await using harness = new AgentHarness({ template: { healthCheck, mounts: [dataMount] } });
  const status = await neverPassFor10Minutes(harness);
  t.match(status(), { phase: "running", health: "unhealthy", restarts: 0 });
  t.notOk(status().isInStartGrace, "it counts as failing, and so raises an alert");
  harness.probeResult = { kind: "passed" };
  await harness.clock.advance(5_000);
  t.match(status(), { health: "healthy", restarts: 0 });
  harness.probeResult = { kind: "failed", message: "hung" };
  await harness.clock.advance(10_000);
  t.equal(status().restarts, 1, "one that hangs later is restarted");
});

t.test("nor is a seed that has the health check of a server", async (t) => {
  await using harness = new AgentHarness({ template: { healthCheck } });
  const specs = [serviceSpec({ template: template({ healthCheck }), mayComplete: [""] })];
  harness.state.set(applyAll([{ kind: "put_services", specs, nowMs: 0 }], harness.state.get()));
  const status = await neverPassFor10Minutes(harness);
  t.match(status(), { phase: "running", health: "unhealthy", restarts: 0 });
});

t.test("a task that only reads its volume is restarted if it never becomes healthy", async (t) => {
  const mounts = [{ ...dataMount, readOnly: true }];
  await using harness = new AgentHarness({ template: { healthCheck, mounts } });
  const status = await neverPassFor10Minutes(harness);
  t.ok(status().restarts > 0);
});
