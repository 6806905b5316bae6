import t from "tap";
import { handOverVolumes } from "../../../src/features/nodes/hand-over-volumes.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { n1, n2, PlannedCluster, snapshot } from "../replication/planner/planned-cluster.ts";

/** Begins the forced removal of n1, the primary. */
function beginRemoval(cluster: PlannedCluster) {
  const removal = { clock: new VirtualClock(), mayProceed: false };
  const drain = async () =>
    cluster.commit({ kind: "set_eligibility", nodeId: n1, eligibility: "drain" });
  const deps = { facts: () => cluster, drain, clock: removal.clock };
  void handOverVolumes(deps, n1, new AbortController()).then(() => {
    removal.mayProceed = true;
  });
  return removal;
}

t.test("the forced removal of a healthy primary waits for its handover", async (t) => {
  const cluster = new PlannedCluster().protect();
  const removal = beginRemoval(cluster);
  await removal.clock.advance(5_000);
  t.notOk(removal.mayProceed);
  cluster.plan();
  cluster.step("stop");
  cluster.step("promote", { node: n2, snapshot: snapshot(1, 3) });
  await removal.clock.advance(1_000);
  t.ok(removal.mayProceed);
});

t.test("a primary that does not hand over cannot hold up its removal", async (t) => {
  const removal = beginRemoval(new PlannedCluster().protect());
  await removal.clock.advance(26_000);
  t.ok(removal.mayProceed);
});

t.test("a failed primary is removed at once", async (t) => {
  const cluster = new PlannedCluster().protect();
  cluster.setStatus(n1, "failed");
  const removal = beginRemoval(cluster);
  await removal.clock.advance(1);
  t.ok(removal.mayProceed);
});
