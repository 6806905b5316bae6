import t from "tap";
import {
  type HostFacts,
  rankNode,
  type VrrpRank,
} from "../../../src/features/public-address/vrrp-rank.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { maxAddressCandidates } from "../../../src/model/state/automation/public-address.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { createCluster, setAddress } from "./cluster.ts";

type Situation = Partial<HostFacts> & {
  readonly self: string;
  readonly holder: string;
  /** The nodes that `self` does not reach. */
  readonly lost?: readonly string[];
  /** Nodes beyond n1 to n3. */
  readonly more?: readonly string[];
  /** The node that runs the only replica of a service. */
  readonly replicaOn?: string;
};

function rank(situation: Situation): VrrpRank {
  const { self, holder, lost = [], more = [], reachesGateway = true, replicaOn } = situation;
  const cluster = createCluster(setAddress());
  for (const name of more) cluster.join(name);
  if (replicaOn !== undefined) {
    for (const name of ["n1", "n2", "n3"]) if (name !== replicaOn) cluster.drain(name);
    cluster.put({ mode: { kind: "replicated", replicas: 1 } });
    cluster.run(2_000);
  }
  for (const name of lost) cluster.setMember(name, "suspect");
  const harness = new AlertHarness(cluster);
  harness.reportOverrides.set(holder, { vrrp: { isHolder: true, peers: [] } });
  const view = { ...harness.inputs, self: nodeId(self) };
  return rankNode(view, { isHolder: self === holder, reachesGateway });
}

/** What keepalived does with a backup that hears a holder. */
function takesOver(backup: VrrpRank, holder: VrrpRank): boolean {
  return backup.preempts && backup.priority > holder.priority;
}

t.test("in a healthy cluster, the oldest backup is first, and none preempts", async (t) => {
  t.strictSame(rank({ self: "n1", holder: "n2" }), { priority: 254, preempts: false });
  t.strictSame(rank({ self: "n2", holder: "n2" }), { priority: 241, preempts: false });
  t.has(rank({ self: "n1", holder: "n2", lost: ["n3"] }), { preempts: false }, "one node is down");
});

t.test("a holder that has lost its peers yields to a node that has not", async (t) => {
  const isolated = rank({ self: "n1", holder: "n1", lost: ["n2", "n3"], replicaOn: "n1" });
  const connected = rank({ self: "n3", holder: "n1", lost: ["n1"] });
  t.ok(takesOver(connected, isolated), "although it is the oldest, and has the only replica");
  t.notOk(takesOver(isolated, connected), "it does not take the address back");
  t.strictSame(rank({ self: "n3", holder: "n3", lost: ["n1"] }), {
    priority: 228,
    preempts: false,
  });
});

t.test("the larger side of a partition wins, with or without a majority", async (t) => {
  const more = ["n4", "n5"];
  const ofOne = rank({ self: "n1", holder: "n1", more, lost: ["n2", "n3", "n4", "n5"] });
  const ofTwo = rank({ self: "n2", holder: "n2", more, lost: ["n3", "n4", "n5"] });
  const ofThree = rank({ self: "n3", holder: "n2", more, lost: ["n1", "n2"] });
  t.ok(takesOver(ofTwo, ofOne), "two against one");
  t.ok(takesOver(ofThree, ofTwo), "three against two");
  const sameSide = rank({ self: "n1", holder: "n2", more, lost: ["n3", "n4", "n5"] });
  t.notOk(takesOver(sameSide, ofTwo), "not within one side");
});

t.test("no node displaces a holder of 0.4, or one whose daemon restarts", async (t) => {
  const youngest = { priority: 254 - 13 * (maxAddressCandidates - 1), preempts: false };
  const more = Array.from({ length: 60 }, (_, index) => `n${index + 4}`);
  const claimant = rank({ self: "n1", holder: "n2", more, lost: ["n2"] });
  t.has(claimant, { preempts: true });
  t.notOk(takesOver(claimant, youngest));
});

t.test("among isolated nodes, the gateway decides, and then the services", async (t) => {
  const holder = { self: "n2", holder: "n2", lost: ["n1", "n3"] };
  const backup = { self: "n1", holder: "n2", lost: ["n2", "n3"] };
  t.notOk(takesOver(rank(backup), rank(holder)), "with equal facts, the address stays");
  t.ok(takesOver(rank({ ...backup, replicaOn: "n1" }), rank(holder)), "it follows the replica");
  const deafHolder = rank({ ...holder, replicaOn: "n2", reachesGateway: false });
  t.ok(takesOver(rank(backup), deafHolder), "a replica is of no use without a network");
});
