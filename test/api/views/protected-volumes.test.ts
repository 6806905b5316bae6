import t from "tap";
import { protectionRows } from "../../../src/cli/commands/storage/replication/format-protection.ts";
import { OperatedCluster } from "../../features/replication/operator.ts";
import { database, n1, n2, n3 } from "../../features/replication/planner/planned-cluster.ts";

const fallBehind = (cluster: OperatedCluster) =>
  cluster.change({ kind: "set_in_sync", before: [n2], nodes: [] });

const cases: readonly (readonly [string, (cluster: OperatedCluster) => unknown, RegExp])[] = [
  ["protected", () => undefined, /^an automatic failover to n2 can lose up to .*lag is 2.0 s$/],
  ["waiting: its primary n1 is down", (c) => c.setStatus(n1, "failed"), /lose any writes since/],
  [
    "waiting: its primary n1 was removed",
    (c) => c.commit({ kind: "remove_node", nodeId: n1 }),
    /lose any writes since/,
  ],
  ["degraded: its standby n2 is down", (c) => c.setStatus(n2, "failed"), /^no failover/],
  [
    "degraded: its standby n1 is down (the last failover went back to the data of 1970-01-01T00:00:00.000Z)",
    (c) => {
      c.setStatus(n1, "failed");
      c.plan(25_000);
      c.step("offer", { node: n2, snapshot: { epoch: 1, sequence: 2, atMs: 0 } });
      c.plan();
      c.change({ kind: "activate" });
    },
    /^no failover/,
  ],
  ["degraded: its standby n2 is not in sync", fallBehind, /needs --accept-loss/],
  ["degraded: replication to n2 fails: Full.", (c) => c.reportPool(n2, { error: "Full." }), /n2/],
  [
    "seeding: n2 is receiving its first copy",
    (c) => fallBehind(c) && c.reportPool(n2, { newest: undefined }),
    /^no failover/,
  ],
  [
    "moving: copying to n3 while the tasks run: 1 KiB",
    (c) => {
      c.change({ kind: "begin", request: { kind: "move", to: n3 } });
      c.reportPool(n1, { standbys: [{ node: n3, transfer: { sentBytes: 1_024 } }] });
    },
    /n2/,
  ],
];

for (const [state, arrange, failover] of cases) {
  t.test(`status shows a volume as "${state}", with what a failover loses`, async (t) => {
    const cluster = new OperatedCluster().protect();
    arrange(cluster);
    const [first, second] = protectionRows([cluster.view], 0);
    t.equal(first?.[1], `data on ${cluster.group.primary}, ${state}`);
    t.match(second?.[1], failover);
  });
}

t.test("the last report of a dead primary gives neither lag nor room", async (t) => {
  const cluster = new OperatedCluster().protect();
  cluster.setStatus(n1, "suspect");
  const [primary, standby] = cluster.view.copies;
  t.strictSame([primary?.pool, standby?.lagMs, standby?.isInSync], [null, null, true]);
});

t.test("a volume is pending, then converting, and shows a failed conversion", async (t) => {
  const cluster = new OperatedCluster(database({}, ["data", "wal"]));
  t.strictSame([cluster.view.state, cluster.view.groupedWith], ["pending", ["wal"]]);
  cluster.plan();
  t.equal(cluster.view.state, "converting");
  cluster.step("abort", { error: "Full." });
  t.has(cluster.view, { state: "pending", message: "Full." });
});

t.test("automatic failover shows as manual, with the cause, below three voters", async (t) => {
  const { view } = Object.assign(new OperatedCluster(), { voters: 1 }).protect();
  t.match(view.failover, { mode: "manual", cause: /voters/ });
});
