import t from "tap";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { explainService } from "../../src/scheduler/explain/why.ts";
import { serviceSpec, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { all, FakeCluster, web } from "./fake-cluster.ts";

t.test("a global service runs once on every node", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put({ mode: { kind: "global" } });
  cluster.run(4_000);
  t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1 });

  t.test("including a node that joins later", async (t) => {
    cluster.join("n4");
    cluster.run(4_000);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1, n4: 1 });
    t.equal(cluster.serving().length, 4);
  });

  t.test("except on a drained node, until it is active again", async (t) => {
    cluster.drain("n2");
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 1, n3: 1, n4: 1 });
    const [n2] = [...cluster.state.nodes.values()].filter(({ name }) => name === "n2");
    if (n2 === undefined) throw new Error("n2 is gone");
    cluster.submit({ kind: "set_eligibility", nodeId: n2.id, eligibility: "active" });
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1, n4: 1 });
  });

  t.test("a failed node keeps its task, and no other node gets a second one", async (t) => {
    cluster.setMember("n3", "failed");
    cluster.run(20_000);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1, n4: 1 });
    cluster.setMember("n3", "alive");
    cluster.run(4_000);
    t.equal(cluster.serving().length, 4);
  });

  t.test("an update goes node by node", async (t) => {
    cluster.put({ mode: { kind: "global" }, template: template({ image: "web:2" }) });
    let least = 4;
    cluster.run(60_000, () => {
      least = Math.min(least, cluster.serving().length);
    });
    t.ok(least >= 3, `at most one is out at a time, ${least} served`);
    t.ok(all(cluster.running(), ({ revision }) => revision === 2));
  });
});

t.test("an update continues if the node with its first new task is lost", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put({ mode: { kind: "global" } });
  cluster.run(4_000);
  cluster.put({ mode: { kind: "global" }, template: template({ image: "web:2" }) });
  const newTask = () => cluster.running().find(({ revision }) => revision === 2);
  while (newTask() === undefined) cluster.run(100);
  const lost = newTask()?.nodeId;
  cluster.setMember(String(lost), "failed");
  cluster.run(120_000);
  const others = cluster.running().filter(({ nodeId }) => nodeId !== lost);
  t.strictSame(
    others.map(({ revision }) => revision),
    [2, 2],
  );
});

t.test(
  "a node without capacity for its global task is reported, and the others run theirs",
  async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.setCapacity("n1", { cpuMillis: 100, memoryBytes: 2 ** 30 });
    cluster.put({
      mode: { kind: "global" },
      template: template({ reservations: { cpuMillis: 500 } }),
    });
    cluster.run(4_000);
    t.strictSame(cluster.perNode(), { n2: 1 });
    matchWhole(
      t,
      [...cluster.lastPlan.explanations.values()].flat().map(({ message }) => message),
      ["shop/web.n1 is pending: n1: 0.5 CPUs needed, 0.1 of 0.1 free."],
    );
    const { state, observations, now } = cluster;
    matchWhole(t, explainService({ state, observations, now }, web), {
      pending: [{ slot: 1, nodeName: "n1" }],
      nodes: [
        { nodeName: "n1", fits: false, message: "0.5 CPUs needed, 0.1 of 0.1 free" },
        { nodeName: "n2", fits: false, message: "it already runs its one task" },
      ],
    });
  },
);

t.test("a node without capacity for the next revision does not block the others", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.setCapacity("n1", { cpuMillis: 1_000, memoryBytes: 2 ** 30 });
  const reservations = { cpuMillis: 600 };
  cluster.put({ mode: { kind: "global" }, template: template({ reservations }) });
  cluster.run(5_000);
  const larger = template({ image: "web:2", reservations: { cpuMillis: 1_200 } });
  cluster.put({ mode: { kind: "global" }, template: larger });
  cluster.run(60_000);
  const revisions = cluster.running().map(({ nodeId, revision }) => `${nodeId} ${revision}`);
  t.strictSame(revisions.sort(), ["n1 1", "n2 2", "n3 2"]);
});

t.test("a global service's percentages are relative to its eligible nodes", async (t) => {
  const updated = (image: string, update: Partial<ServiceSpec["update"]>) => {
    const cluster = new FakeCluster(["n1", "n2", "n3", "n4"], {
      behaviourOf: (each) => (each === "bad" ? "fails" : "serves"),
    });
    cluster.drain("n3");
    cluster.drain("n4");
    const first = {
      mode: { kind: "global" },
      update: { ...serviceSpec().update, ...update },
    } as const;
    cluster.put(first);
    cluster.run(3_000);
    cluster.put({ ...first, template: template({ image }) });
    cluster.run(30_000);
    return cluster;
  };
  const share = { kind: "percent", percent: 50 } as const;
  const canary = updated("web:2", { strategy: { kind: "canary", share, bakeMs: 0, pauses: true } });
  t.strictSame(
    canary
      .running()
      .map(({ revision }) => revision)
      .sort(),
    [1, 2],
  );
  const failed = updated("bad", { parallelism: 0, maxFailureRatio: 0.5, failureAction: "pause" });
  t.equal(failed.state.services.get(web)?.rollout, "paused");
});
