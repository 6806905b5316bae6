import t from "tap";
import { startGroupPlanner } from "../../../../src/features/replication/planner/group-planner.ts";
import { Cell, silentLogger, taskId } from "../../../../src/lib/index.ts";
import { rejected } from "../../../../src/model/state/apply-result.ts";
import { desiredGroups } from "../../../../src/model/state/replication/desired-groups.ts";
import { isAncestor } from "../../../../src/model/state/replication/groups.ts";
import { failoverProblem } from "../../../../src/scheduler/index.ts";
import { plan } from "../../../../src/scheduler/plan.ts";
import { VirtualClock } from "../../../agent/virtual-clock.ts";
import { updateTasks } from "../../../builders.ts";
import { database, n1, n2, n3, PlannedCluster, snapshot, writer } from "./planned-cluster.ts";

const hour = 3_600_000;
const locationsOf = ({ state }: PlannedCluster) =>
  [...(state.storage?.values() ?? [])].flatMap(({ locations }) =>
    locations.map(({ nodeId }) => nodeId),
  );

t.test("a new volume gets a group with its tied volumes, without stopping its task", async (t) => {
  const cluster = new PlannedCluster(database({}, ["data", "wal"]));
  cluster.plan();
  t.ok(cluster.step("stop"));
  t.equal(cluster.state.volumeLocks, undefined);
  const { volumes, primary, inSync, fence } = cluster.protect().group;
  t.strictSame([volumes, primary, inSync], [["data", "wal"], n1, [n2]]);
  t.strictSame(fence, { leaseMs: 25_000, isConfirmed: true });
});

t.test(
  "a failed conversion unlocks the volume, and is retried until it is not wanted",
  async (t) => {
    const cluster = new PlannedCluster();
    cluster.commit({
      kind: "claim_storage",
      taskId: writer.id,
      claims: [{ name: "data", hasData: true }],
    });
    cluster.plan();
    cluster.step("stop");
    t.equal(cluster.state.volumeLocks?.length, 1);
    t.notOk(cluster.commit({ kind: "unlock_volumes", id: cluster.group.id }));
    cluster.step("abort", { error: "The disk is full." });
    cluster.plan(9_999);
    t.strictSame([cluster.state.volumeLocks, cluster.group.operation], [undefined, undefined]);
    cluster.plan(10_000);
    t.ok(cluster.step("abort", { error: "The disk is full." }));
    cluster.deploy({ ...database(), volumes: {} });
    cluster.plan();
    cluster.change({ kind: "forget_copy", node: n1 });
    t.strictSame([cluster.state.volumeGroups, locationsOf(cluster)], [undefined, [n1]]);
  },
);

t.test("a failover waits for the lease, then promotes the newest offer", async (t) => {
  const cluster = new PlannedCluster(database({ count: 3 })).protect();
  cluster.setStatus(n1, "failed");
  cluster.plan(24_999);
  t.equal(cluster.state.tasks.get(writer.id)?.desired, "stopped");
  t.notOk(cluster.step("offer", { node: n2, snapshot: snapshot(1, 7) }), "still fencing");
  cluster.plan(25_000);
  cluster.step("offer", { node: n2, snapshot: snapshot(1, 7) });
  cluster.plan();
  cluster.step("offer", { node: n3, snapshot: snapshot(1, 8) });
  cluster.plan();
  t.strictSame([cluster.group.epoch, cluster.group.inSync, locationsOf(cluster)], [2, [], [n3]]);
  t.strictSame(
    [8, 9].map((n) => isAncestor(cluster.group, snapshot(1, n))),
    [true, false],
  );
  t.equal(cluster.state.volumeLocks?.length, 1);
  cluster.change({ kind: "activate" });
  t.equal(cluster.state.volumeLocks, undefined);
});

t.test("a primary that returns within its lease keeps its role", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.setStatus(n1, "failed");
  cluster.plan(5_000);
  t.equal(cluster.group.operation?.phase, "fencing");
  cluster.setStatus(n1, "alive");
  cluster.plan(hour);
  t.strictSame([cluster.group.epoch, cluster.state.volumeLocks], [1, undefined]);
});

const blockers: Record<string, (cluster: PlannedCluster) => unknown> = {
  "set to manual": (cluster) => cluster.deploy(database({ failover: "manual" })),
  "fewer than 3 voters": (cluster) => Object.assign(cluster, { voters: 1 }),
  "no standby is in sync": (cluster) =>
    cluster.change({ kind: "set_in_sync", before: [n2], nodes: [] }),
  "has not confirmed": (cluster) =>
    cluster.deploy({ ...database(), failover: { afterMs: 60_000 } }),
  "of memory needed": (cluster) =>
    cluster.report(n2, { capacity: { cpuMillis: 1, memoryBytes: 1 } }),
  "the data in /srv": (cluster) => {
    // A deploy would refuse automatic failover with this path.
    const names = ["data", "/srv"];
    Object.assign(
      cluster,
      new PlannedCluster(database({ failover: "manual" }, names)).protect(names),
    );
    const services = new Map(cluster.state.services);
    for (const [key, service] of services)
      services.set(key, { ...service, spec: database({}, names) });
    const storage = new Map(cluster.state.storage);
    for (const [name, { protection: _manual, ...record }] of storage) storage.set(name, record);
    cluster.state = { ...cluster.state, services, storage };
  },
};
for (const [problem, arrange] of Object.entries(blockers)) {
  t.test(`there is no automatic failover, and the reason says "${problem}"`, async (t) => {
    const cluster = new PlannedCluster().protect();
    arrange(cluster);
    cluster.plan();
    cluster.setStatus(n1, "failed");
    cluster.plan(hour);
    t.strictSame([cluster.group.operation, cluster.group.outcome?.error], [undefined, undefined]);
    t.match(failoverProblem(cluster, cluster.group), problem);
  });
}

t.test(
  "a manual failover needs consent to a lagging standby and to an unfenced primary",
  async (t) => {
    const cluster = new PlannedCluster(database({ failover: "manual" })).protect();
    cluster.change({ kind: "set_in_sync", before: [n2], nodes: [] });
    cluster.setStatus(n1, "failed");
    const request = { kind: "failover", candidates: [n2] } as const;
    t.notOk(cluster.change({ kind: "begin", request }));
    cluster.change({ kind: "begin", request: { ...request, acceptsLoss: true } });
    cluster.plan(hour);
    t.equal(cluster.group.operation?.phase, "fencing");
    cluster.change({
      kind: "begin",
      request: { ...request, acceptsLoss: true, isPrimaryOff: true },
    });
    cluster.plan();
    t.equal(cluster.group.operation?.phase, "choosing");
  },
);

t.test("a primary whose daemon has exited gets time to restart", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.observations.members.set(n1, { status: "failed", isGone: true, sinceMs: 0 });
  cluster.plan(14_000);
  t.equal(cluster.group.operation, undefined);
  cluster.plan(15_000);
  t.equal(cluster.group.operation?.request.kind, "failover");
});

t.test("a conversion and a move that both fail back off", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.deploy(database({}, ["data", "wal"]));
  cluster.commit(updateTasks({ create: [{ ...writer, id: taskId("successor"), revision: 2 }] }));
  cluster.commit({ kind: "set_eligibility", nodeId: n1, eligibility: "drain" });
  for (const kind of ["convert", "move"]) {
    cluster.plan();
    t.equal(cluster.group.operation?.request.kind, kind);
    cluster.step("abort", { error: "The pool is broken." });
  }
  cluster.plan();
  t.equal(cluster.group.operation, undefined);
});

t.test("a cordoned primary moves only once a replica needs a new task", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.commit({ kind: "cordon_node", nodeId: n1, isCordoned: true });
  cluster.plan(hour);
  t.equal(cluster.group.operation, undefined, "the task still runs");

  const { service, id } = writer;
  cluster.commit({ kind: "stop_task", service, taskId: id, ready: [], nowMs: 0 });
  cluster.plan();
  t.strictSame(cluster.group.operation?.request, { kind: "move", to: n2 }, "after an eviction");

  cluster.commit({ kind: "steer_service", service, action: "stop", nowMs: 0 });
  cluster.plan(hour);
  t.equal(cluster.group.operation, undefined, "a stopped service needs no task");
});

t.test("a drain moves the primary, whose copy stays until another is in sync", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.commit({ kind: "set_eligibility", nodeId: n1, eligibility: "drain" });
  cluster.plan();
  const promotion = { node: n2, snapshot: snapshot(1, 3) };
  t.notOk(cluster.step("promote", promotion), "the tasks still run");
  cluster.step("stop");
  cluster.step("promote", promotion);
  cluster.change({ kind: "activate" });
  cluster.plan(hour);
  t.strictSame([locationsOf(cluster), cluster.group.standbys], [[n2], [n1, n3]]);
  cluster.catchUp();
  cluster.plan();
  t.strictSame([cluster.group.standbys, cluster.group.retired], [[n3], [n1]]);
});

t.test(
  "a move whose target fails before it activates goes back, whatever the policy",
  async (t) => {
    const cluster = new PlannedCluster(database({ count: 1 })).protect();
    cluster.change({ kind: "begin", request: { kind: "move", to: n2 } });
    cluster.step("stop");
    cluster.step("promote", { node: n2, snapshot: snapshot(1, 3) });
    cluster.setStatus(n2, "failed");
    cluster.plan(5_000);
    t.notOk(cluster.change({ kind: "activate" }), "the target is too late");
    cluster.step("offer", { node: n1, snapshot: snapshot(1, 3) });
    cluster.plan();
    t.strictSame([cluster.group.epoch, locationsOf(cluster)], [3, [n1]]);
  },
);

t.test("a standby is chosen in another zone, and replaced after five minutes down", async (t) => {
  const cluster = new PlannedCluster();
  cluster.commit({ kind: "label_node", nodeId: n3, labels: { zone: "b" } });
  cluster.protect().setStatus(n3, "failed");
  cluster.plan(299_999);
  t.strictSame(cluster.group.standbys, [n3]);
  cluster.plan(300_000);
  t.strictSame(cluster.group.standbys, [n3, n2]);
});

t.test("copies outlive their service, and are deleted with the volume", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.commit({ kind: "remove_services", services: [writer.service] });
  cluster.plan(hour);
  t.strictSame(cluster.group.standbys, [n2]);
  cluster.commit({ kind: "forget_volume", volume: "data", nodeId: n1 });
  t.strictSame(cluster.group.retired, [n1, n2]);
});

t.test("removing the primary fails over, and a reset then deletes no copy", async (t) => {
  const cluster = new PlannedCluster().protect();
  t.notOk(cluster.commit({ kind: "adopt_storage", name: "data", nodeId: n2, from: n1 }));
  cluster.commit({ kind: "remove_node", nodeId: n1 });
  cluster.plan();
  t.equal(cluster.group.operation?.phase, "fencing");
  cluster.step("abort", { error: "Cancelled." });
  cluster.commit({ kind: "reset_storage", name: "data", nodes: [n1] });
  t.equal(cluster.state.volumeGroups, undefined);
});

t.test("a reader does not pull another namespace's volume into its group", async (t) => {
  const cluster = new PlannedCluster({ ...database({}, ["orders"]), volumes: {} });
  cluster.commit({
    kind: "claim_storage",
    taskId: writer.id,
    claims: [{ name: "orders", hasData: true }],
  });
  const spec = database({}, ["data", "orders"]);
  const mounts = spec.template.mounts.map((each) => ({
    ...each,
    readOnly: each.source === "orders",
  }));
  cluster.deploy({ ...spec, namespace: "reports", template: { ...spec.template, mounts } });
  t.same(
    desiredGroups(cluster.state).map(({ volumes }) => volumes),
    [["data"]],
  );
});

t.test("a rejected command backs off, and delays no other", async (t) => {
  const cluster = new PlannedCluster();
  const [clock, state] = [new VirtualClock(), new Cell(cluster.state)];
  const submitted: string[] = [];
  await using _planner = startGroupPlanner({
    state,
    observations: new Cell(cluster.observations),
    isLeader: new Cell(true),
    raft: { status: new Cell({ voters: [n1, n2, n3] }) },
    clock,
    logger: silentLogger,
    submit: async ({ kind }) => {
      submitted.push(kind);
      return rejected(cluster.state, "stale", "No.").outcome;
    },
  });
  await clock.advance(40_000);
  t.equal(submitted.splice(0).length, 9);
  cluster.protect().deploy(database({ count: 3 }));
  state.set(cluster.state);
  await clock.advance(150);
  t.same(submitted, ["update_volume_group"]);
});

t.test("a task stops when its pool is lost, also with manual failover", async (t) => {
  const cluster = new PlannedCluster(database({ failover: "manual" })).protect();
  const isStopped = () =>
    JSON.stringify(plan({ ...cluster, now: 0, newTaskId: () => taskId("next") })).includes(
      "Its data is not on its node.",
    );
  t.notOk(isStopped());
  cluster.commit({ kind: "mark_storage", name: "data", nodeId: n1, isMissing: true });
  t.ok(isStopped());
});

t.test("a task that was planned before a move is rejected on the former primary", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.change({ kind: "begin", request: { kind: "move", to: n2 } });
  cluster.step("stop");
  cluster.commit(updateTasks({ stop: [{ id: writer.id, reason: "Locked." }] }));
  cluster.step("promote", { node: n2, snapshot: snapshot(1, 3) });
  cluster.change({ kind: "activate" });
  const create = (nodeId: typeof n1) =>
    updateTasks({ create: [{ ...writer, id: taskId("t2"), nodeId }] });
  t.strictSame(
    [n1, n2].map((node) => cluster.commit(create(node))),
    [false, true],
  );
});

t.test("a volume whose data is lost gets no empty pool", async (t) => {
  const cluster = new PlannedCluster();
  cluster.commit({
    kind: "claim_storage",
    taskId: writer.id,
    claims: [{ name: "data", hasData: true }],
  });
  cluster.commit({ kind: "mark_storage", name: "data", nodeId: n1, isMissing: true });
  cluster.plan();
  t.equal(cluster.state.volumeGroups, undefined);
});
