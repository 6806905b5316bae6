import t from "tap";
import { randomBelow, seededRandom } from "../../../src/lib/index.ts";
import type { RolloutSpec, StrategySpec } from "../../../src/model/spec/index.ts";
import { getsTraffic, type Task } from "../../../src/model/state/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { seedsPerTier } from "../../tier.ts";
import { FakeCluster, type FakeClusterOptions, web } from "../fake-cluster.ts";

/** Blue-green and canary updates: which tasks run and which get traffic at every step. */

const keepMs = 30_000;
const next = template({ image: "web:2" });

function update(strategy: StrategySpec, overrides: Partial<RolloutSpec> = {}): RolloutSpec {
  return { ...serviceSpec().update, failureAction: "rollback", ...overrides, strategy };
}

const blueGreen = update({ kind: "blue-green", keepMs });

function canary(
  share: Extract<StrategySpec, { kind: "canary" }>["share"],
  more: { readonly bakeMs?: number; readonly pauses?: boolean } = {},
): RolloutSpec {
  return update({ kind: "canary", share, bakeMs: 20_000, pauses: false, ...more });
}

/** Tasks that serve and that every proxy may send requests to. */
function receiving(cluster: FakeCluster): readonly Task[] {
  const service = cluster.state.services.get(web);
  return cluster.serving().filter(({ desired, revision }) => {
    return desired === "running" && service !== undefined && getsTraffic(service, revision);
  });
}

function imagesOf(cluster: FakeCluster, tasks: readonly Task[]): string {
  const { templates } = cluster.state.services.get(web) ?? { templates: new Map() };
  return [...new Set(tasks.map(({ revision }) => templates.get(revision)?.image))].sort().join(" ");
}

function deploy(
  replicas: number,
  options: FakeClusterOptions & { update: RolloutSpec },
): FakeCluster {
  const cluster = new FakeCluster(["n1", "n2", "n3"], options);
  cluster.put({ mode: { kind: "replicated", replicas }, update: options.update });
  cluster.run(8_000);
  return cluster;
}

function put(
  cluster: FakeCluster,
  replicas: number,
  spec: { update: RolloutSpec; image?: string },
): void {
  const { update, image = "web:2" } = spec;
  const changed = { ...next, image };
  cluster.put({ mode: { kind: "replicated", replicas }, update, template: changed });
}

t.test("blue-green", async (t) => {
  for (const seed of seedsPerTier({ gate: 3, full: 8 })) {
    t.test(`seed ${seed}: all traffic switches at once to a full set of new tasks`, async (t) => {
      const replicas = 1 + randomBelow(seededRandom(seed), 6);
      const cluster = deploy(replicas, { seed, update: blueGreen });
      put(cluster, replicas, { update: blueGreen });
      const seen: string[] = [];
      cluster.run(25_000, () => {
        const now = receiving(cluster);
        const images = imagesOf(cluster, now);
        if (seen.at(-1) !== images) seen.push(images);
        t.ok(now.length >= replicas, "never fewer than desired");
        t.ok(cluster.running().length <= 2 * replicas, "never more than twice as many");
      });
      t.strictSame(seen, ["web:1", "web:2"], "traffic switches once and is never mixed");
      t.equal(cluster.running().length, 2 * replicas, "the old ones stand by");
      cluster.run(keepMs + 5_000, () => t.ok(receiving(cluster).length >= replicas));
      t.equal(cluster.running().length, replicas);
      t.equal(imagesOf(cluster, cluster.running()), "web:2");
      t.equal(cluster.state.tasks.size, replicas, "nothing is left of the old ones");
    });
  }

  t.test("a rollback switches traffic back at once, and starts nothing", async (t) => {
    const cluster = deploy(3, { update: blueGreen });
    const before = cluster.running().map(({ id }) => id);
    put(cluster, 3, { update: blueGreen });
    cluster.run(25_000);
    t.equal(imagesOf(cluster, receiving(cluster)), "web:2");
    cluster.submit({ kind: "roll_back_service", service: web, nowMs: cluster.now });
    const created = cluster.commands.length;
    cluster.plan();
    t.strictSame(
      receiving(cluster).map(({ id }) => id),
      before,
    );
    cluster.run(keepMs + 5_000, () => t.equal(receiving(cluster).length, 3));
    t.strictSame(
      cluster.commands.slice(created).flatMap(({ create }) => create),
      [],
    );
    t.strictSame(
      cluster.running().map(({ id }) => id),
      before,
    );
  });

  t.test("a rollback before the switch leaves the traffic unchanged", async (t) => {
    const cluster = deploy(3, { update: blueGreen });
    const before = cluster.running().map(({ id }) => id);
    put(cluster, 3, { update: blueGreen });
    cluster.run(2_000);
    cluster.submit({ kind: "roll_back_service", service: web, nowMs: cluster.now });
    cluster.run(10_000, () => t.equal(receiving(cluster).length, 3));
    t.strictSame(
      cluster.running().map(({ id }) => id),
      before,
      "the new tasks are stopped at once",
    );
  });

  t.test("a revision that never becomes healthy gets no request, and is rolled back", async (t) => {
    const behaviourOf = (image: string) => (image === "web:2" ? "crashes" : "serves");
    const cluster = deploy(3, { behaviourOf, update: blueGreen });
    const before = cluster.running().map(({ id }) => id);
    put(cluster, 3, { update: blueGreen });
    cluster.run(60_000, () => {
      t.equal(imagesOf(cluster, receiving(cluster)), "web:1");
      t.equal(receiving(cluster).length, 3);
    });
    t.match(cluster.state.services.get(web), { rollout: "rolled_back", revision: 3 });
    t.strictSame(
      cluster.running().map(({ id }) => id),
      before,
    );
  });

  t.test("a failure after the switch returns the traffic at once", async (t) => {
    const cluster = deploy(3, { update: blueGreen });
    put(cluster, 3, { update: blueGreen });
    cluster.run(25_000);
    for (const task of receiving(cluster)) cluster.setStatus(task.id, { health: "unhealthy" });
    cluster.plan();
    cluster.plan();
    t.equal(imagesOf(cluster, receiving(cluster)), "web:1");
    t.equal(receiving(cluster).length, 3);
    cluster.run(5_000);
    t.equal(cluster.running().length, 3, "failed tasks are not kept as inactive ones");
  });

  t.test("lost old tasks are replaced while the new ones have no traffic", async (t) => {
    const behaviourOf = (image: string) => (image === "web:2" ? "hangs" : "serves");
    const cluster = deploy(3, { behaviourOf, update: blueGreen });
    put(cluster, 3, { update: blueGreen });
    cluster.run(5_000);
    cluster.setMember("n1", "failed");
    cluster.run(30_000);
    t.equal(receiving(cluster).length, 3);
    t.equal(imagesOf(cluster, receiving(cluster)), "web:1");
    t.notOk(receiving(cluster).some(({ nodeId }) => nodeId === "n1"));
  });

  t.test("does not switch while paused, and switches when resumed", async (t) => {
    const cluster = deploy(3, { update: blueGreen });
    put(cluster, 3, { update: blueGreen });
    cluster.run(1_000);
    cluster.submit({ kind: "steer_rollout", service: web, action: "pause", nowMs: cluster.now });
    cluster.run(60_000, () => t.equal(imagesOf(cluster, receiving(cluster)), "web:1"));
    cluster.submit({ kind: "steer_rollout", service: web, action: "resume", nowMs: cluster.now });
    cluster.run(2_000);
    t.equal(imagesOf(cluster, receiving(cluster)), "web:2");
  });

  t.test("waits a bounded time for every proxy to see the new tasks", async (t) => {
    const cluster = deploy(3, { update: blueGreen });
    cluster.setAwaiting("n2", (task) => task.revision === 2);
    put(cluster, 3, { update: blueGreen });
    let allServeSince: number | undefined;
    let movedAt = 0;
    cluster.run(60_000, () => {
      const isUp = cluster.serving().filter(({ revision }) => revision === 2).length === 3;
      if (isUp) allServeSince ??= cluster.now;
      if (movedAt === 0 && imagesOf(cluster, receiving(cluster)) === "web:2") movedAt = cluster.now;
    });
    const waitedMs = movedAt - (allServeSince ?? 0);
    const { monitorMs } = blueGreen;
    t.ok(waitedMs >= monitorMs + 9_000 && waitedMs <= monitorMs + 12_000, `${waitedMs} ms`);
  });

  t.test("of a global service waits only for live nodes", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    const spec = { mode: { kind: "global" }, update: blueGreen } as const;
    cluster.put(spec);
    cluster.run(8_000);
    cluster.setMember("n3", "failed");
    cluster.put({ ...spec, template: next });
    cluster.run(25_000, () => t.equal(receiving(cluster).length, 2));
    t.equal(imagesOf(cluster, receiving(cluster)), "web:2");
    cluster.setMember("n3", "alive");
    cluster.run(keepMs + 20_000);
    t.equal(cluster.serving().length, 3);
    t.equal(imagesOf(cluster, cluster.running()), "web:2");
  });

  t.test("ends when the service changes to a rolling update", async (t) => {
    const rolling = { ...serviceSpec().update };
    const cluster = deploy(3, { update: blueGreen });
    put(cluster, 3, { update: blueGreen });
    cluster.run(2_000);
    put(cluster, 3, { update: rolling });
    cluster.run(30_000, () => t.ok(receiving(cluster).length >= 3));
    t.equal(cluster.state.services.get(web)?.traffic, undefined);
    t.equal(cluster.running().length, 3);
    t.equal(imagesOf(cluster, cluster.running()), "web:2");
  });
});

t.test("a canary", async (t) => {
  const updated = (cluster: FakeCluster) =>
    cluster.running().filter(({ revision }) => revision === 2).length;

  for (const [share, replicas, expected] of [
    [{ kind: "count", count: 1 }, 6, 1],
    [{ kind: "count", count: 4 }, 6, 4],
    [{ kind: "percent", percent: 25 }, 6, 2],
    [{ kind: "percent", percent: 1 }, 6, 1],
    [{ kind: "count", count: 9 }, 3, 3],
  ] as const) {
    for (const order of ["start-first", "stop-first"] as const) {
      const name = `${JSON.stringify(share)} of ${replicas} (${order})`;
      t.test(`of ${name} bakes, then is promoted automatically`, async (t) => {
        const settings = { ...canary(share), order };
        const cluster = deploy(replicas, { update: settings });
        put(cluster, replicas, { update: settings });
        const bounds = () => {
          const least = order === "start-first" ? replicas : replicas - 1;
          t.ok(cluster.serving().length >= least);
          t.ok(cluster.running().length <= replicas + (order === "start-first" ? 1 : 0));
        };
        let mostBeforeBake = 0;
        let firstAt: number | undefined;
        cluster.run(20_000, () => {
          bounds();
          if (updated(cluster) > 0) firstAt ??= cluster.now;
          if (cluster.now < (firstAt ?? cluster.now) + 20_000) {
            mostBeforeBake = Math.max(mostBeforeBake, updated(cluster));
          }
        });
        cluster.run(20_000 + 10_000 * expected, bounds);
        t.ok(mostBeforeBake <= expected, `${mostBeforeBake} at first`);
        cluster.run(90_000, bounds);
        t.equal(updated(cluster), replicas);
        t.equal(cluster.running().length, replicas);
        const service = cluster.state.services.get(web);
        t.equal(service?.rollout, "normal");
        // A canary that covers all slots needs no promotion.
        if (expected < replicas) t.equal(service?.promotedRevision, 2);
      });
    }
  }

  t.test("that fails is rolled back without touching other tasks", async (t) => {
    const behaviourOf = (image: string) => (image === "web:2" ? "fails" : "serves");
    const settings = canary({ kind: "percent", percent: 30 });
    const cluster = deploy(6, { behaviourOf, update: { ...settings, maxFailureRatio: 0.5 } });
    const before = cluster.running().map(({ id }) => id);
    put(cluster, 6, { update: { ...settings, maxFailureRatio: 0.5 } });
    cluster.run(90_000, () => t.ok(cluster.serving().length >= 6));
    t.match(cluster.state.services.get(web), { rollout: "rolled_back", revision: 3 });
    t.strictSame(
      cluster.running().map(({ id }) => id),
      before,
    );
  });

  t.test("with manual promotion waits until the rollout is resumed", async (t) => {
    const settings = canary({ kind: "count", count: 2 }, { pauses: true });
    const cluster = deploy(6, { update: settings });
    put(cluster, 6, { update: settings });
    cluster.run(300_000, () => t.ok(updated(cluster) <= 2));
    t.equal(updated(cluster), 2);
    t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "canary" });
    cluster.submit({ kind: "steer_rollout", service: web, action: "resume", nowMs: cluster.now });
    cluster.run(90_000, () => t.ok(cluster.serving().length >= 6));
    t.equal(updated(cluster), 6);
  });

  t.test("is promoted at once by a resume", async (t) => {
    const settings = canary({ kind: "count", count: 1 }, { bakeMs: 3_600_000 });
    const cluster = deploy(4, { update: settings });
    put(cluster, 4, { update: settings });
    cluster.run(20_000);
    t.equal(updated(cluster), 1);
    cluster.submit({ kind: "steer_rollout", service: web, action: "resume", nowMs: cluster.now });
    cluster.run(60_000);
    t.equal(updated(cluster), 4);
  });

  t.test("keeps its size when nodes fail and replicas are added", async (t) => {
    const settings = canary({ kind: "count", count: 1 }, { bakeMs: 300_000 });
    const cluster = deploy(4, { update: settings });
    put(cluster, 4, { update: settings });
    cluster.run(20_000);
    cluster.setMember("n1", "failed");
    cluster.scale(6);
    cluster.run(60_000, () => t.ok(updated(cluster) <= 2));
    t.equal(cluster.serving().length, 6);
    t.ok(updated(cluster) <= 1, `${updated(cluster)} updated`);
    t.equal(imagesOf(cluster, cluster.running()), "web:1 web:2");
  });

  t.test("does not apply to a new service", async (t) => {
    const settings = canary({ kind: "count", count: 1 });
    const cluster = deploy(4, { update: settings });
    t.equal(cluster.serving().length, 4);
    t.match(cluster.state.services.get(web), { rollout: "normal", revision: 1 });
  });

  t.test("does not apply to a rollback", async (t) => {
    const settings = canary({ kind: "count", count: 1 });
    const cluster = deploy(4, { update: settings });
    put(cluster, 4, { update: settings });
    cluster.run(120_000);
    t.equal(updated(cluster), 4);
    cluster.submit({ kind: "roll_back_service", service: web, nowMs: cluster.now });
    cluster.run(40_000);
    t.equal(imagesOf(cluster, cluster.running()), "web:1");
  });
});
