import t from "tap";
import { planGroups } from "../../../../src/features/replication/planner/plan-groups.ts";
import { type NodeId, serviceKey, taskId } from "../../../../src/lib/index.ts";
import { plannedStopMs } from "../../../../src/model/state/replication/failover-rules.ts";
import { serviceSpec, task, template, updateTasks } from "../../../builders.ts";
import { database, n1, n2, n3, PlannedCluster, snapshot, writer } from "./planned-cluster.ts";

const hour = 3_600_000;

/** The primary is n1, and the standby n2. */
function protectedCluster(spec = database()): PlannedCluster {
  const cluster = new PlannedCluster(spec).protect();
  return cluster;
}

function shutDown(cluster: PlannedCluster, nodeId: NodeId): void {
  cluster.commit({ kind: "announce_shutdown", nodeId, phase: "moving", sinceMs: 1 });
}

t.test("a primary that shuts down hands over, and stays the only standby", async (t) => {
  const cluster = protectedCluster();
  shutDown(cluster, n1);
  cluster.plan();
  cluster.step("stop");
  cluster.step("promote", { node: n2, snapshot: snapshot(1, 3) });
  cluster.change({ kind: "activate" });
  cluster.setStatus(n1, "left");
  cluster.plan(hour);
  t.equal(cluster.group.primary, n2);
  t.strictSame(cluster.group.standbys, [n1]);

  cluster.commit({ kind: "end_shutdown", nodeId: n1, sinceMs: 1, cause: "expired" });
  cluster.plan(hour);
  t.strictSame(cluster.group.standbys, [n1, n3], "it is replaced if it does not return");
});

t.test("a handover ends when its target shuts down too, and copies nothing", async (t) => {
  const cluster = protectedCluster();
  shutDown(cluster, n1);
  cluster.plan();
  shutDown(cluster, n2);
  cluster.plan(hour);
  t.equal(cluster.group.outcome?.error, "n2 is shutting down.");
  t.equal(cluster.group.operation, undefined);
  t.strictSame(cluster.group.standbys, [n2]);
});

const plannedStops: Record<string, (cluster: PlannedCluster) => void> = {
  "has announced its shutdown": (cluster) => shutDown(cluster, n1),
  "was stopped by a signal": (cluster) => cluster.setStatus(n1, "left"),
  "went down with all other nodes": (cluster) => cluster.observations.reports.delete(n1),
};

for (const [cause, stop] of Object.entries(plannedStops)) {
  t.test(`a failover waits a limited time for a primary that ${cause}`, async (t) => {
    const cluster = protectedCluster();
    cluster.setStatus(n1, "failed");
    stop(cluster);
    cluster.plan(plannedStopMs - 1);
    t.equal(cluster.group.operation, undefined);
    const [command] = planGroups({ ...cluster, hasLasted: (_, ms) => ms <= plannedStopMs });
    t.has(command, { change: { kind: "begin", request: { kind: "failover" } } });
  });
}

t.test("a primary that no longer meets a constraint hands over", async (t) => {
  const spec = database();
  const constraints = [{ key: "node.labels.disk", operator: "!=", value: "slow" } as const];
  const cluster = protectedCluster({ ...spec, placement: { ...spec.placement, constraints } });
  cluster.commit({ kind: "label_node", nodeId: n1, labels: { disk: "slow" } });
  cluster.plan();
  t.strictSame(cluster.group.operation?.request, { kind: "move", to: n2 });
});

t.test("a replica that has lost its room on the primary moves to the standby", async (t) => {
  const cluster = protectedCluster();
  cluster.commit(updateTasks({ stop: [{ id: writer.id, reason: "Preempted." }] }));
  const capacity = { cpuMillis: 1_000, memoryBytes: 2 ** 30 };
  cluster.report(n1, { capacity, appliedIndex: cluster.state.index });
  cluster.plan(hour);
  t.equal(cluster.group.operation, undefined, "it still fits");

  const large = template({ reservations: capacity });
  cluster.deploy(serviceSpec({ namespace: "shop", name: "large", template: large }));
  const preemptor = task({ id: taskId("large"), service: serviceKey("shop", "large"), nodeId: n1 });
  cluster.commit(updateTasks({ create: [preemptor] }));
  cluster.plan(hour);
  t.strictSame(cluster.group.operation?.request, { kind: "move", to: n2 });
});
