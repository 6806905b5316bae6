import t from "tap";
import type { RolloutSpec } from "../../../src/model/spec/index.ts";
import type { Task } from "../../../src/model/state/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { FakeCluster, type FakeClusterOptions, web } from "../fake-cluster.ts";

const monitorMs = 5_000;
const replicas = 10;
const nodes = ["n1", "n2", "n3"];
const next = template({ image: "web:2" });

/** Starts an update of ten replicas, with the default settings except for `overrides`. */
function updating(
  overrides: Partial<RolloutSpec> = {},
  options: FakeClusterOptions = {},
): FakeCluster {
  const cluster = new FakeCluster(nodes, { startMs: { min: 500, max: 500 }, ...options });
  const defaults = { ...serviceSpec().update, monitorMs, failureAction: "rollback" } as const;
  const spec = {
    mode: { kind: "replicated", replicas },
    update: { ...defaults, ...overrides },
  } as const;
  cluster.put(spec);
  cluster.run(20_000);
  cluster.put({ ...spec, template: next });
  return cluster;
}

const isNew = ({ revision }: Task) => revision === 2;
const isOld = ({ revision }: Task) => revision === 1;

for (const order of ["start-first", "stop-first"] as const) {
  for (const parallelism of [1, 2]) {
    const name = `${order}, ${parallelism} at a time`;

    t.test(`${name}: the first batch is monitored in full, and later ones overlap`, (t) => {
      const cluster = updating({ order, parallelism });
      const fromMs = cluster.now;
      const replaced = () => replicas - cluster.running().filter(isOld).length;
      const stopped = order === "start-first" ? 0 : parallelism;
      // They come up 0.5 s after they were created.
      cluster.run(monitorMs, () => t.equal(replaced(), stopped));
      const atLeast = order === "start-first" ? replicas : replicas - parallelism;
      while (cluster.serving().filter(isNew).length < replicas) {
        cluster.run(250, () => t.ok(cluster.serving().length >= atLeast));
      }
      const tookMs = cluster.now - fromMs;
      // With stop-first, a task waits up to 1.7 s for its predecessor to exit.
      const stepMs = order === "start-first" ? 1_000 : 2_700;
      t.ok(tookMs <= monitorMs + (replicas / parallelism) * stepMs, `took ${tookMs} ms`);
      t.end();
    });

    t.test(`${name}: a revision that dies after 3 s never gets past the first batch`, (t) => {
      const cluster = updating(
        { order, parallelism },
        { behaviourOf: (image) => (image === "web:2" ? "dies" : "serves") },
      );
      const kept = order === "start-first" ? replicas : replicas - parallelism;
      cluster.run(60_000, () => {
        t.ok(cluster.serving().filter((task) => !isNew(task)).length >= kept);
        t.ok(cluster.running().filter(isNew).length <= parallelism);
      });
      t.match(cluster.state.services.get(web), { rollout: "rolled_back", revision: 3 });
      t.equal(cluster.serving().length, replicas);
      t.end();
    });
  }

  for (const [condition, clocks] of [
    ["nodes are behind", { nodeAheadMs: () => -60_000 }],
    ["nodes are ahead", { nodeAheadMs: () => 60_000 }],
    ["the leader is set forward", { leaderAheadMs: (nowMs) => (nowMs > 1_022_000 ? 60_000 : 0) }],
    ["the leader runs too fast", { leaderAheadMs: (nowMs) => (nowMs - 1_000_000) / 50 }],
  ] as const satisfies readonly (readonly [string, FakeClusterOptions])[]) {
    t.test(`${order}: the first task is monitored in full although ${condition}`, (t) => {
      const cluster = updating({ order }, { startMs: { min: 3_000, max: 3_000 }, ...clocks });
      while (!cluster.serving().some(isNew)) cluster.run(250);
      const stopped = order === "start-first" ? 0 : 1;
      const replaced = () => replicas - cluster.running().filter(isOld).length;
      cluster.run(monitorMs - 500, () => t.equal(replaced(), stopped));
      cluster.run(5_000);
      t.ok(replaced() > stopped, "and no longer");
      t.end();
    });
  }

  t.test(`${order}: a failure during overlapping monitor periods rolls the update back`, (t) => {
    const cluster = updating(
      { order },
      { behaviourOf: (_, task) => (isNew(task) && task.slot === 4 ? "dies" : "serves") },
    );
    const taskInSlot = (slot: number) => cluster.running().find((task) => task.slot === slot);
    while (!cluster.serving().some((task) => isNew(task) && task.slot === 4)) cluster.run(250);
    t.ok(taskInSlot(1) !== undefined && isNew(taskInSlot(1) as Task), "the first task had passed");
    const rollout = () => cluster.state.services.get(web)?.rollout;
    let most = 0;
    while (rollout() === "normal" && cluster.now < 2_000_000) {
      cluster.run(250);
      most = Math.max(most, cluster.running().filter(isNew).length);
    }
    t.equal(rollout(), "rolled_back");
    t.ok(most < replicas, `${most} of ${replicas} were replaced by then`);
    cluster.run(60_000, () => t.ok(cluster.serving().length >= replicas - 1));
    t.equal(cluster.serving().length, replicas);
    t.ok(!cluster.serving().some(isNew));
    t.end();
  });

  t.test(`${order}: a restarted task blocks the others for its full monitor period`, (t) => {
    const cluster = updating({ order });
    while (cluster.serving().filter(isNew).length < 3) cluster.run(250);
    const third = cluster.serving().filter(isNew).at(-1);
    cluster.setStatus(third?.id ?? ("" as never), { restarts: 1, sinceMs: cluster.now });
    const before = cluster.tasks().filter(isNew).length;
    cluster.run(monitorMs - 250, () => {
      // One task may already have been planned.
      t.ok(cluster.tasks().filter(isNew).length <= before + 1);
    });
    cluster.run(40_000);
    t.equal(cluster.serving().filter(isNew).length, replicas);
    t.end();
  });
}

t.test("a failing revision backs off, however long the old one serves beside it", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], {
    behaviourOf: (image) => (image === "bad" ? "fails" : "serves"),
  });
  const first = {
    mode: { kind: "replicated", replicas: 1 },
    update: { ...serviceSpec().update, order: "start-first", failureAction: "continue" },
  } as const;
  cluster.put(first);
  cluster.run(70_000);
  cluster.put({ ...first, template: template({ image: "bad" }) });
  cluster.run(120_000);
  const attempts = cluster.commands.flatMap(({ create }) => create).length - 1;
  t.ok(attempts >= 3 && attempts <= 10, `${attempts} attempts`);
});
