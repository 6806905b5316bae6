import t from "tap";
import { nodeId, serviceKey } from "../../src/lib/index.ts";
import type { DependencySpec, ServiceSpec } from "../../src/model/spec/index.ts";
import { explainService } from "../../src/scheduler/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { FakeCluster, type FakeClusterOptions, web } from "./fake-cluster.ts";
import { updateStrategies } from "./update-strategies.ts";

const db = serviceKey("shop", "db");
const two: ServiceSpec["mode"] = { kind: "replicated", replicas: 2 };
const jobMode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;

function dependingOn(condition: DependencySpec["condition"], part: Partial<DependencySpec> = {}) {
  return { dependsOn: [{ service: "db", condition, isRequired: true, restart: false, ...part }] };
}

/** The image name selects a task's behavior. `hangs` runs but never becomes healthy. */
function createCluster(options: FakeClusterOptions = {}): FakeCluster {
  return new FakeCluster(["n1", "n2"], {
    behaviourOf: (image) =>
      image.startsWith("hang")
        ? "hangs"
        : image.startsWith("work")
          ? "completes"
          : image.startsWith("bad")
            ? "fails"
            : "serves",
    ...options,
  });
}

function putDb(cluster: FakeCluster, image: string, part: Partial<ServiceSpec> = {}): void {
  const mode = { kind: "replicated", replicas: 1 } as const;
  cluster.put({ name: "db", mode, template: template({ image }), ...part });
}

/** Marks db healthy, which a fake task never does by itself. */
function heal(cluster: FakeCluster): void {
  for (const { id } of cluster.running(db)) cluster.setStatus(id, { health: "healthy" });
}

const pendingMessages = (cluster: FakeCluster) =>
  cluster.lastPlan.explanations.get(web)?.map(({ message }) => message);

t.test("a service starts once its dependency is", async (t) => {
  t.test("healthy", async (t) => {
    const shop = createCluster();
    putDb(shop, "hang:1");
    shop.put({ mode: two, ...dependingOn("healthy") });
    shop.run(60_000);
    t.equal(shop.tasks().length, 0);
    t.strictSame(pendingMessages(shop), [
      "shop/web.1 waits for db to be healthy (replica 1 is starting).",
      "shop/web.2 waits for db to be healthy (replica 1 is starting).",
    ]);
    const { state, observations, now } = shop;
    const explained = explainService({ state, observations, now }, web);
    t.match(explained?.pending[0], { cause: "waiting_for_dependency" });
    heal(shop);
    shop.run(10_000);
    t.equal(shop.serving().length, 2, "all of its replicas");
    t.equal(pendingMessages(shop), undefined);
  });

  t.test("started, though not healthy yet", async (t) => {
    const shop = createCluster();
    putDb(shop, "hang:1");
    shop.put({ mode: two, ...dependingOn("started") });
    shop.plan();
    t.strictSame(
      [shop.tasks(db).length, shop.tasks().length],
      [1, 0],
      "the dependency starts first",
    );
    shop.run(10_000);
    t.equal(shop.serving().length, 2);
  });

  t.test("completed", async (t) => {
    const shop = createCluster({ workMs: 20_000 });
    putDb(shop, "work:1", { mode: jobMode });
    shop.put({ mode: two, ...dependingOn("completed") });
    shop.run(10_000);
    t.equal(shop.tasks().length, 0);
    t.match(pendingMessages(shop)?.[0], /^shop\/web\.1 waits for db to complete \(run 1\)\.$/);
    shop.run(30_000);
    t.equal(shop.serving().length, 2);
  });

  t.test("completed again, after reverting to a revision that once succeeded", async (t) => {
    const shop = createCluster({ workMs: 20_000 });
    putDb(shop, "work:1", { mode: jobMode });
    shop.run(30_000);
    putDb(shop, "bad:1", { mode: jobMode });
    shop.put({ mode: two, ...dependingOn("completed") });
    shop.run(30_000);
    putDb(shop, "work:1", { mode: jobMode });
    shop.run(10_000);
    t.equal(shop.tasks().length, 0);
    shop.run(30_000);
    t.equal(shop.serving().length, 2);
  });

  t.test("completed, but not if the job fails", async (t) => {
    const shop = createCluster();
    putDb(shop, "bad:1", { mode: jobMode });
    shop.put({ mode: two, ...dependingOn("completed") });
    shop.run(60_000);
    t.equal(shop.tasks().length, 0);
    t.match(
      pendingMessages(shop)?.[0],
      /waits for db to complete: its run 1 failed \(task 1 failed once/,
    );
  });

  t.test("present, unless it is optional", async (t) => {
    const shop = createCluster();
    shop.put({ mode: two, ...dependingOn("started") });
    shop.run(5_000);
    t.equal(shop.tasks().length, 0);
    t.match(pendingMessages(shop)?.[0], /waits for db to run, but that service does not exist/);
    shop.put({ mode: two, ...dependingOn("started", { isRequired: false }) });
    shop.run(10_000);
    t.equal(shop.serving().length, 2);
  });

  t.test("healthy, also if the service is a job", async (t) => {
    const shop = createCluster();
    putDb(shop, "hang:1");
    shop.put({ mode: jobMode, template: template({ image: "work:1" }), ...dependingOn("healthy") });
    shop.run(10_000);
    t.equal(shop.tasks().length, 0);
    t.strictSame(pendingMessages(shop), [
      "shop/web.1 waits for db to be healthy (replica 1 is starting).",
    ]);
    heal(shop);
    shop.run(20_000);
    matchWhole(t, shop.state.services.get(web)?.runs, [{ state: "succeeded" }]);
  });
});

t.test("a revision that has started no longer waits for dependencies", async (t) => {
  const shop = createCluster();
  putDb(shop, "hang:1");
  shop.put({ mode: two, ...dependingOn("healthy") });
  shop.run(5_000);
  heal(shop);
  shop.run(10_000);
  for (const { id } of shop.running(db)) shop.setStatus(id, { health: "unhealthy" });
  const [first] = shop.running();
  if (first !== undefined) shop.fail(first.id);
  shop.run(20_000);
  t.equal(shop.serving().length, 2, "a failed replica comes back");
  shop.setMember("n1", "failed");
  shop.run(30_000);
  t.equal(shop.serving().length, 2, "and those of a lost node");
});

t.test("an update waits for dependencies while the old revision serves", async (t) => {
  for (const order of ["start-first", "stop-first"] as const) {
    t.test(order, async (t) => {
      const shop = createCluster({ workMs: 30_000 });
      const update = {
        parallelism: 2,
        delayMs: 0,
        order,
        monitorMs: 1_000,
        failureAction: "pause",
        maxFailureRatio: 0,
      } as const;
      putDb(shop, "work:1", { mode: jobMode });
      shop.put({ mode: two, update, ...dependingOn("completed") });
      shop.run(60_000);
      t.equal(shop.serving().length, 2);
      // With a retry, the job starts again when its node is lost.
      putDb(shop, "work:2", { mode: { ...jobMode, retries: 1 } });
      shop.put({
        mode: two,
        update,
        template: template({ image: "web:2" }),
        ...dependingOn("completed"),
      });
      shop.run(10_000, () => t.equal(shop.serving().length, 2));
      t.ok(shop.running().every(({ revision }) => revision === 1));
      t.match(pendingMessages(shop)?.[0], /waits for db to complete \(run 2\)/);
      t.test("a task whose node is lost moves with its old revision", async (t) => {
        shop.setMember("n1", "failed");
        shop.run(12_000);
        t.ok(shop.running().every(({ nodeId: id }) => id === nodeId("n2")));
        t.ok(shop.running().every(({ revision }) => revision === 1));
        t.equal(shop.running().length, 2);
        shop.run(90_000);
        t.ok(
          shop.serving().every(({ revision }) => revision === 2),
          "then it is updated",
        );
        t.equal(shop.serving().length, 2);
      });
    });
  }
});

t.test("while an update waits, an evicted task moves once and keeps its revision", async (t) => {
  const waiting = (spec: Partial<ServiceSpec> = {}) => {
    const shop = createCluster();
    const put = (more: Partial<ServiceSpec>) =>
      shop.put({ mode: two, ...dependingOn("completed"), ...spec, ...more });
    putDb(shop, "work:1", { mode: jobMode });
    put({});
    shop.run(60_000);
    putDb(shop, "bad:1", { mode: jobMode });
    const update = (more: Partial<ServiceSpec>) =>
      put({ template: template({ image: "web:2" }), ...more });
    update({});
    shop.run(10_000);
    return { shop, update };
  };
  const seenIn = (shop: FakeCluster) => {
    const seen = new Set<string>();
    shop.run(30_000, () => {
      for (const { id } of shop.tasks()) seen.add(id);
      t.ok(shop.serving().length >= 2);
    });
    return [seen.size, shop.perNode(), shop.running().map(({ revision }) => revision)];
  };

  const drained = waiting().shop;
  drained.drain("n1");
  t.strictSame(seenIn(drained), [3, { n2: 2 }, [1, 1]], "from a draining node");

  const { shop, update } = waiting();
  const constraints = [{ key: "node.hostname", operator: "==", value: "n2" }] as const;
  update({ placement: { ...serviceSpec().placement, constraints: [...constraints] } });
  t.strictSame(
    seenIn(shop),
    [3, { n2: 2 }, [1, 1]],
    "from a node that no longer meets the constraints",
  );

  const fenced = waiting({ failover: { afterMs: 30_000, isFenced: true } }).shop;
  fenced.drain("n1");
  t.strictSame(seenIn(fenced), [2, { n1: 1, n2: 1 }, [1, 1]], "a task that must stop first stays");
});

t.test("with every strategy, a waiting service converges after a fault", async (t) => {
  const disturbances: Record<string, (shop: FakeCluster) => void> = {
    drain: (shop) => shop.drain("n1"),
    loss: (shop) => shop.setMember("n1", "failed"),
    failure: (shop) => {
      for (const { id } of shop.running().slice(0, 1)) shop.fail(id);
    },
    scale: (shop) => shop.scale(3),
  };
  for (const [strategy, spec] of Object.entries(updateStrategies)) {
    for (const [what, disturb] of Object.entries(disturbances)) {
      const shop = createCluster();
      const put = (image: string) =>
        shop.put({
          mode: two,
          template: template({ image }),
          ...dependingOn("completed"),
          ...spec,
        });
      putDb(shop, "work:1", { mode: jobMode });
      put("web:1");
      shop.run(30_000);
      putDb(shop, "bad:1", { mode: jobMode });
      put("web:2");
      shop.run(5_000);
      disturb(shop);
      const seen = new Set<string>();
      shop.run(60_000, () => {
        for (const { id } of shop.tasks()) seen.add(id);
      });
      t.ok(seen.size <= 3, `${strategy}, ${what}: ${seen.size} tasks`);
      t.ok(
        shop.running().every(({ revision }) => revision === 1),
        "all of the old revision",
      );
      putDb(shop, "work:2", { mode: jobMode });
      shop.run(60_000);
      t.ok(
        shop.serving().some(({ revision }) => revision === 2),
        "then the update continues",
      );
    }
  }
});

t.test("with `restart`, tasks are replaced after their dependency is updated", async (t) => {
  const shop = createCluster();
  putDb(shop, "db:1");
  shop.put({ mode: two, ...dependingOn("started", { restart: true }) });
  shop.run(30_000);
  const before = shop.running().map(({ id }) => id);
  t.equal(before.length, 2);
  shop.run(30_000);
  t.strictSame(
    shop.running().map(({ id }) => id),
    before,
    "nothing happens without an update",
  );
  putDb(shop, "db:2");
  shop.run(60_000, () => t.ok(shop.serving().length >= 1, "one after the other"));
  const after = shop.running();
  t.equal(shop.serving().length, 2);
  t.notOk(after.some(({ id }) => before.includes(id)));
  t.ok(
    after.every(({ revision }) => revision === 1),
    "the revision is unchanged",
  );
  const count = shop.commands.length;
  shop.run(60_000);
  t.equal(shop.commands.length, count, "tasks are replaced only once");
});

t.test("a dependency with no replicas is not waited for", async (t) => {
  for (const condition of ["started", "healthy", "completed"] as const) {
    const shop = createCluster();
    putDb(shop, "db:1", { mode: { kind: "replicated", replicas: 0 } });
    shop.put({ mode: two, ...dependingOn(condition) });
    shop.run(10_000);
    t.equal(shop.serving().length, 2, condition);
  }
});

t.test("a re-enabled job runs before its dependent starts", async (t) => {
  const shop = createCluster();
  putDb(shop, "work:1", { mode: { kind: "replicated", replicas: 0 } });
  shop.run(10_000);
  putDb(shop, "work:1", { mode: jobMode });
  shop.put({ mode: two, ...dependingOn("completed") });
  shop.run(60_000);
  t.equal(shop.state.services.get(db)?.runs?.at(-1)?.state, "succeeded");
  t.equal(shop.serving().length, 2);
});

t.test("tasks with `volumes_from` run on the node of their source, and follow it", async (t) => {
  const shop = createCluster();
  const volumeSources = [{ service: "db", container: "", readOnly: false }];
  shop.put({
    mode: two,
    template: template({ volumeSources }),
    ...dependingOn("started", { restart: true }),
  });
  for (const value of ["n2", "n1"]) {
    putDb(shop, "db:1", {
      placement: { constraints: [{ key: "node.hostname", operator: "==", value }] },
    });
    shop.run(120_000);
    t.strictSame(
      shop.running(web).map((task) => task.nodeId),
      [value, value],
    );
  }
});
