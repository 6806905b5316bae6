import t from "tap";
import { serviceSpec } from "../../builders.ts";
import { all, FakeCluster, web } from "../fake-cluster.ts";

function control(cluster: FakeCluster, action: "restart" | "stop" | "start"): void {
  cluster.submit({ kind: "steer_service", service: web, action, nowMs: cluster.now });
}

const strategies = [
  {},
  { strategy: { kind: "blue-green", keepMs: 1_000 } },
  { order: "stop-first" },
] as const;

for (const more of strategies) {
  const how = "strategy" in more ? "blue-green" : "order" in more ? more.order : "start-first";
  t.test(`a restart replaces every task, ${how}`, async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put({ update: { ...serviceSpec().update, ...more } });
    cluster.run(4_000);
    const before = new Set(cluster.running().map(({ id }) => id));
    control(cluster, "restart");
    let fewest = 3;
    cluster.run(60_000, () => {
      fewest = Math.min(fewest, cluster.serving().length);
    });
    t.ok(fewest >= (how === "stop-first" ? 2 : 3), `${fewest} served at least`);
    t.equal(cluster.serving().length, 3);
    t.notOk(
      cluster.running().some(({ id }) => before.has(id)),
      "all are new",
    );
    t.ok(all(cluster.running(), ({ revision }) => revision === 2));
    const decided = cluster.commands.length;
    cluster.run(20_000);
    t.equal(cluster.commands.length, decided, "nothing more is planned");
  });
}

for (const [how, make] of [
  ["stopped", (cluster: FakeCluster) => control(cluster, "stop")],
  ["scaled to zero", (cluster: FakeCluster) => cluster.scale(0)],
] as const) {
  t.test(`a service that is ${how} during an update leaves no task behind`, async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (_, task) => (task.revision === 2 && task.slot === 1 ? "fails" : "serves"),
    });
    cluster.put({
      update: { ...serviceSpec().update, order: "stop-first", failureAction: "pause" },
    });
    cluster.run(4_000);
    control(cluster, "restart");
    cluster.run(3_000);
    make(cluster);
    cluster.run(10_000);
    t.equal(cluster.state.tasks.size, 0);
  });
}

t.test("a restart whose new tasks fail is rolled back and keeps the old tasks", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], {
    behaviourOf: (_, task) => (task.revision === 2 ? "fails" : "serves"),
  });
  cluster.put({ update: { ...serviceSpec().update, failureAction: "rollback" } });
  cluster.run(4_000);
  const before = cluster.running().map(({ id }) => id);
  control(cluster, "restart");
  cluster.run(120_000);
  const now = new Set(cluster.serving().map(({ id }) => id));
  t.ok(
    before.every((id) => now.has(id)),
    "the old tasks keep serving",
  );
});

for (const mode of [{ kind: "replicated", replicas: 3 }, { kind: "global" }] as const) {
  t.test(`a stopped service (${mode.kind}) has no tasks until it is started`, async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put({ mode });
    cluster.run(4_000);
    control(cluster, "stop");
    cluster.run(20_000);
    t.equal(cluster.running().length, 0);
    t.equal(cluster.state.tasks.size, 0, "and nothing is left of its tasks");
    cluster.join("n4");
    cluster.run(5_000);
    t.equal(cluster.running().length, 0, "not on a new node either");
    control(cluster, "start");
    cluster.run(10_000);
    t.equal(cluster.serving().length, mode.kind === "global" ? 4 : 3);
  });
}
