import t from "tap";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../fake-cluster.ts";

const update: ServiceSpec["update"] = {
  parallelism: 1,
  delayMs: 0,
  order: "start-first",
  monitorMs: 2_000,
  failureAction: "rollback",
  maxFailureRatio: 0,
};

type Mode = ServiceSpec["mode"];
const three: Mode = { kind: "replicated", replicas: 3 };

/** Runs an update on three nodes, of which some cannot start the second revision. */
function runUpdate({ refusing, mode = three }: { refusing: readonly string[]; mode?: Mode }) {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put({ mode, update, template: template({ image: "web:1" }) });
  cluster.run(10_000);
  cluster.put({ mode, update, template: template({ image: "web:2" }) });
  cluster.run(90_000, () => {
    for (const { id, nodeId, revision } of cluster.running()) {
      if (revision === 1 || !refusing.includes(nodeId)) continue;
      const message = "no space left on device";
      cluster.setStatus(id, { phase: "preparing", restarts: 2, startFailures: 2, message });
    }
  });
  const now = cluster.serving().map(({ nodeId, revision }) => `${nodeId} ${revision}`);
  const [service] = cluster.state.services.values();
  return { cluster, now, rollout: service?.rollout };
}

t.test("a task that one node cannot start runs on another, and the update completes", async (t) => {
  const { cluster, now, rollout } = runUpdate({ refusing: ["n2"] });
  t.equal(rollout, "normal");
  t.equal(now.length, 3);
  t.ok(
    now.every((each) => /^n[13] 2$/.test(each)),
    now.join(", "),
  );
  const stopped = cluster.commands.flatMap(({ stop }) => stop.map(({ reason }) => reason));
  t.ok(
    stopped.includes("Failed: it could not be started on n2: no space left on device"),
    "the stop reason names the node and the cause",
  );
});

t.test("a revision that fails to start on two nodes and runs on none is rolled back", async (t) => {
  const { rollout, now } = runUpdate({ refusing: ["n1", "n2", "n3"] });
  t.equal(rollout, "rolled_back");
  t.equal(now.length, 3);
});

t.test("a node that cannot start its global task does not block the others", async (t) => {
  const { rollout, now } = runUpdate({ refusing: ["n1"], mode: { kind: "global" } });
  t.equal(rollout, "normal");
  t.strictSame(now.toSorted(), ["n1 1", "n2 2", "n3 2"], "it keeps its old task");
});

t.test("a failed start caused by the node does not use a job's retry", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], { behaviourOf: () => "completes" });
  const never = { condition: "none", delayMs: 0, windowMs: 0 } as const;
  const mode = { kind: "replicated-job", completions: 3, parallelism: 3, retries: 0 } as const;
  cluster.put({ mode, template: template({ restart: never }) });
  cluster.run(20_000, () => {
    for (const { id, nodeId, result } of cluster.running()) {
      if (nodeId !== "n2" || result !== undefined) continue;
      cluster.setStatus(id, { phase: "failed", startFailures: 1, message: "no such device" });
    }
  });
  const [service] = cluster.state.services.values();
  t.match(service?.runs?.at(-1), { state: "succeeded" });
});
