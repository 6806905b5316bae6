import t from "tap";
import { planFailover } from "../../../../src/features/replication/planner/plan-failover.ts";
import { OperatedCluster } from "../operator.ts";
import { database, n1, n2, n3, PlannedCluster, snapshot } from "./planned-cluster.ts";

const hourMs = 3_600_000;
const request = { kind: "failover", candidates: [n2] } as const;

t.test("a live primary whose engine hangs is not fenced by the end of its lease", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.report(n1, { isEngineSilent: true });
  cluster.change({ kind: "begin", request });
  cluster.plan(hourMs);
  t.equal(cluster.group.operation?.phase, "fencing");
  cluster.report(n1, {});
  cluster.plan(25_000);
  t.equal(cluster.group.operation?.phase, "choosing", "once its engine responds");
});

t.test("the last report of a failed primary does not hold up its failover", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.report(n1, { isEngineSilent: true });
  cluster.setStatus(n1, "failed");
  cluster.plan(25_000);
  t.equal(cluster.group.operation?.phase, "choosing");
});

t.test("a primary that was declared off is not fenced while it is alive", async (t) => {
  const cluster = new PlannedCluster(database({ failover: "manual" })).protect();
  cluster.change({ kind: "begin", request: { ...request, isPrimaryOff: true } });
  cluster.plan(hourMs);
  t.equal(cluster.group.operation?.phase, "fencing");
});

t.test("a lease that the primary has not confirmed does not fence it", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.deploy({ ...database(), failover: { afterMs: 60_000 } });
  cluster.plan();
  cluster.setStatus(n1, "failed");
  cluster.change({ kind: "begin", request });
  cluster.plan(hourMs);
  t.equal(cluster.group.operation?.phase, "fencing");
});

t.test("a failover in which no standby offers a snapshot promotes none", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.change({ kind: "begin", request });
  cluster.step("fenced");
  cluster.step("offer", { node: n2 });
  cluster.plan();
  t.equal(cluster.group.primary, n1);
  t.match(cluster.group.outcome?.error, "No standby offered");
});

t.test("a failover ends if its only candidate is removed", async (t) => {
  for (const hasOffered of [true, false]) {
    const cluster = new PlannedCluster().protect();
    cluster.change({ kind: "begin", request: { ...request, acceptsLoss: true } });
    cluster.step("fenced");
    if (hasOffered) cluster.step("offer", { node: n2, snapshot: snapshot(1, 7) });
    cluster.commit({ kind: "remove_node", nodeId: n2 });
    cluster.plan();
    t.equal(cluster.group.primary, n1);
    t.equal(cluster.group.operation, undefined, `after an offer: ${hasOffered}`);
  }
});

t.test("a failover passes over the newest offer if its node is removed", async (t) => {
  const cluster = new PlannedCluster(database({ count: 3 })).protect();
  const candidates = [n2, n3];
  cluster.change({ kind: "begin", request: { ...request, candidates, acceptsLoss: true } });
  cluster.step("fenced");
  cluster.step("offer", { node: n2, snapshot: snapshot(1, 8) });
  cluster.step("offer", { node: n3, snapshot: snapshot(1, 7) });
  cluster.commit({ kind: "remove_node", nodeId: n2 });
  cluster.plan();
  t.equal(cluster.group.primary, n3);
});

t.test("a candidate that stays silent delays a promotion by five seconds", async (t) => {
  const cluster = new PlannedCluster(database({ count: 3 })).protect();
  cluster.change({ kind: "begin", request: { ...request, candidates: [n2, n3] } });
  cluster.step("fenced");
  cluster.step("offer", { node: n2, snapshot: snapshot(1, 7) });
  cluster.plan(4_999);
  t.equal(cluster.group.primary, n1);
  cluster.plan(5_000);
  t.equal(cluster.group.primary, n2);
});

t.test("no standby is dropped while the primary is down", async (t) => {
  const cluster = new PlannedCluster(database({ failover: "manual" })).protect();
  cluster.setStatus(n1, "failed");
  cluster.deploy(database({ failover: "manual", count: 1 }));
  cluster.plan(hourMs);
  t.strictSame(cluster.group.standbys, [n2]);
});

t.test("a move whose target goes down ends, and unlocks the volume", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.change({ kind: "begin", request: { kind: "move", to: n2 } });
  cluster.step("stop");
  cluster.setStatus(n2, "failed");
  cluster.plan(25_000);
  t.equal(cluster.group.outcome?.error, "n2 went down.");
  t.equal(cluster.state.volumeLocks, undefined);
});

t.test("an automatic failover ends if the primary returns before the promotion", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.setStatus(n1, "failed");
  cluster.plan(25_000);
  t.ok(cluster.step("offer", { node: n2, snapshot: snapshot(1, 7) }));
  cluster.setStatus(n1, "alive");
  cluster.plan();
  t.equal(cluster.group.primary, n1);
  t.equal(cluster.group.outcome?.error, "The primary came back in time.");
});

t.test("a primary whose lease is extended", async (t) => {
  const extend = {
    restart: (cluster: PlannedCluster) =>
      cluster.change({ kind: "extend_lease", durationMs: 300_000 }),
    upgrade: (cluster: PlannedCluster) =>
      cluster.commit({ kind: "extend_leases", nodeId: n1, durationMs: 60_000 }),
  };
  /** Whether a failover begins once the wait for a stopped daemon is over. */
  const failsOver = (cluster: PlannedCluster) => {
    cluster.setStatus(n1, "left");
    return planFailover({ ...cluster, hasLasted: () => true }, cluster.group)?.kind === "begin";
  };
  const withLag = (lagMs: number | undefined, maxLossMs = 60_000) => {
    const cluster = new OperatedCluster(database({ maxLossMs })).protect();
    cluster.reportPool(n1, { standbys: [{ node: n2, ...(lagMs !== undefined && { lagMs }) }] });
    return cluster;
  };

  t.ok(failsOver(withLag(0)), "without an extension, as after a shutdown, a standby takes over");
  for (const [name, extendLease] of Object.entries(extend)) {
    for (const [lagMs, maxLossMs, isAutomatic] of [
      [0, 60_000, false],
      [0, 600_000, true],
      [550_000, 600_000, false],
      [undefined, 600_000, false],
    ] as const) {
      const cluster = withLag(lagMs, maxLossMs);
      extendLease(cluster);
      t.equal(failsOver(cluster), isAutomatic, `${name}, lag ${lagMs}, max_loss ${maxLossMs}`);
    }
  }

  const raced = withLag(0);
  extend.restart(raced);
  raced.setStatus(n1, "left");
  raced.change({ kind: "begin", request, isAutomatic: true });
  raced.plan(hourMs);
  t.equal(raced.group.primary, n1);
  t.match(raced.group.outcome?.error, "max_loss", "a failover that was already proposed aborts");
});
