import t from "tap";
import { measureShortage } from "../../../src/features/capacity/node-hook/shortage.ts";
import { shutdownLimitMs } from "../../../src/features/shutdown/sequence.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { FakeCluster, type FakeClusterOptions } from "../../scheduler/fake-cluster.ts";
import { Store } from "../../scheduler/fake-store.ts";
import { ShuttingNode } from "./node.ts";

const n2 = nodeId("n2");
const once = template({ restart: { condition: "none", delayMs: 0, windowMs: 0 } });
const onePerNode = { placement: { ...serviceSpec().placement, maxReplicasPerNode: 1 } };
const startSeconds = 20;
const promptSeconds = 10;

function deploy(spec: Partial<ServiceSpec> = {}, options: FakeClusterOptions = {}): FakeCluster {
  const startMs = { min: startSeconds * 1_000, max: startSeconds * 1_000 };
  const cluster = new FakeCluster(["n1", "n2"], { startMs, ...options });
  cluster.put({ mode: { kind: "replicated", replicas: 2 }, ...spec });
  cluster.run(60_000);
  return cluster;
}

t.test("a shutdown gives up leadership, and waits until replacements serve", async (t) => {
  const cluster = deploy();
  await using node = new ShuttingNode(cluster);
  const seen: string[] = [];
  for (const stage of ["flush", "handover", "withdraw"] as const) {
    const run = async () => {
      seen.push(`${stage}: ${node.record?.shutdown?.phase}, ${node.shutdown.taskMode.get()}`);
    };
    node.shutdown.addStep({ stage, name: stage, run });
  }
  t.ok((await node.prepare()) < startSeconds + promptSeconds);
  t.strictSame(
    cluster.serving().map((task) => task.nodeId),
    [n2, n2],
  );
  t.equal(node.raftStatus.get().leader, n2);
  t.strictSame(seen, [
    "withdraw: undefined, normal",
    "handover: moving, normal",
    "flush: stopping, suspended",
  ]);
});

t.test("a shutdown keeps a store's member running until another one serves again", async (t) => {
  const store = new Store();
  t.equal(store.taskOf("db1").nodeId, "n1");
  store.lock("db2");
  store.run(1_000);
  await using node = new ShuttingNode(store);
  void node.runner.prepare();
  await node.run(30);
  t.equal(node.shutdown.taskMode.get(), "normal");
  store.submit({ kind: "unlock_volumes", id: "db2" });
  t.ok((await node.prepare()) < 2 * promptSeconds);
  t.ok(store.up.includes("db2"));
});

for (const [which, sinceMs, mode] of [
  ["waits for an earlier", 1, "normal"],
  ["does not wait for a later", Number.MAX_SAFE_INTEGER, "suspended"],
] as const) {
  t.test(`a shutdown ${which} one of another member's node`, async (t) => {
    const store = new Store();
    const { nodeId: other } = store.taskOf("db2");
    store.submit({ kind: "announce_shutdown", nodeId: other, phase: "moving", sinceMs });
    await using node = new ShuttingNode(store);
    void node.runner.prepare();
    await node.run(promptSeconds);
    t.equal(node.shutdown.taskMode.get(), mode);
    await node.prepare();
  });
}

t.test("a shutdown does not wait for a store's member that is down", async (t) => {
  const store = new Store();
  store.breakMember("db2");
  await using node = new ShuttingNode(store);
  t.ok((await node.prepare()) < promptSeconds);
});

const uselessWaits: Record<string, (cluster: FakeCluster) => void> = {
  "every other node is down": (cluster) => cluster.setMember("n2", "failed"),
  "every other node shuts down too": (cluster) =>
    cluster.submit({ kind: "announce_shutdown", nodeId: n2, phase: "moving", sinceMs: 1 }),
  "its tasks fit nowhere": (cluster) =>
    cluster.submit({ kind: "cordon_node", nodeId: n2, isCordoned: true }),
};
for (const [condition, arrange] of Object.entries(uselessWaits)) {
  t.test(`a shutdown stops its tasks promptly if ${condition}`, async (t) => {
    const cluster = deploy();
    arrange(cluster);
    await using node = new ShuttingNode(cluster);
    t.ok((await node.prepare()) < promptSeconds);
    t.equal(node.shutdown.taskMode.get(), "suspended");
  });
}

t.test("a shutdown stops waiting for moves when the quorum is lost", async (t) => {
  await using node = new ShuttingNode(deploy());
  void node.runner.prepare();
  await node.run(2);
  node.raftStatus.set({ ...node.raftStatus.get(), hasQuorum: false });
  t.ok((await node.prepare()) < promptSeconds);
});

t.test("a shutdown ends within its limit although every step hangs", async (t) => {
  await using node = new ShuttingNode(deploy());
  node.isStuck = true;
  for (const stage of ["withdraw", "handover", "flush"] as const)
    node.shutdown.addStep({ stage, name: stage, run: () => Promise.withResolvers<void>().promise });
  t.ok((await node.prepare()) * 1_000 < shutdownLimitMs);
});

t.test("a node whose host stays up resumes, and keeps the operator's drain", async (t) => {
  const cluster = deploy();
  await using node = new ShuttingNode(cluster);
  await node.prepare();
  cluster.drain("n1");
  await node.run(125);
  t.equal(node.shutdown.taskMode.get(), "normal");
  t.equal(node.record?.shutdown, undefined);
  t.equal(node.record?.eligibility, "drain");
});

t.test("the node hook is asked to replace a node only once it is overdue", async (t) => {
  const cluster = deploy(onePerNode);
  await using leader = new ShuttingNode(cluster);
  const missingTasks = () => {
    const { state, observations, now, lastPlan } = cluster;
    return measureShortage({ state, observations, now }, lastPlan.explanations)?.tasks ?? 0;
  };
  cluster.submit({ kind: "announce_shutdown", nodeId: n2, phase: "stopping", sinceMs: 1 });
  cluster.setMember("n2", "left");
  await leader.run(590);
  t.equal(missingTasks(), 0);
  await leader.run(20);
  t.equal(missingTasks(), 1);
});

t.test("a running job starts again elsewhere without using a retry", async (t) => {
  const mode = { kind: "replicated-job", completions: 2, parallelism: 2, retries: 0 } as const;
  const cluster = deploy({ mode, template: once });
  await using node = new ShuttingNode(cluster);
  await node.prepare();
  t.strictSame(cluster.perNode(), { n2: 2 });
});

const staying: Record<string, () => FakeCluster> = {
  "a global service": () => deploy({ mode: { kind: "global" } }),
  "a global job": () => deploy({ mode: { kind: "global-job", retries: 0 }, template: once }),
  "a one-off service that has completed": () =>
    deploy({ template: once }, { behaviourOf: () => "completes" }),
};
for (const [kind, create] of Object.entries(staying)) {
  t.test(`${kind} keeps its tasks through a shutdown`, async (t) => {
    const cluster = create();
    const before = cluster.running();
    await using node = new ShuttingNode(cluster);
    t.ok((await node.prepare()) < promptSeconds);
    cluster.setMember("n1", "left");
    cluster.run(60_000);
    t.strictSame(cluster.running(), before);
  });
}
