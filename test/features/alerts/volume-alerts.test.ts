import t from "tap";
import { AlertEvaluator, type AlertInputs } from "../../../src/features/alerts/index.ts";
import type { BackupStatus } from "../../../src/model/state/backups/backup-status.ts";
import { backedUpCluster } from "../replication/backed-up-cluster.ts";
import { OperatedCluster } from "../replication/operator.ts";
import { database, n1, n2, n3 } from "../replication/planner/planned-cluster.ts";

/** One evaluation without history, as for `skein status`. No node reports the task. */
function alertsOf({ facts }: OperatedCluster, more: Partial<AlertInputs> = {}) {
  const { alerts } = new AlertEvaluator().evaluate({
    ...facts,
    nowMs: 200_000,
    startedAtMs: 0,
    leaderlessSinceMs: undefined,
    warnings: [],
    queuedChanges: [],
    findPastFailure: () => undefined,
    ...more,
  });
  return alerts.filter(({ reason }) => reason !== "start_slow");
}

const textOf = (...args: Parameters<typeof alertsOf>) =>
  alertsOf(...args)
    .flatMap(({ cause, remedy, actions }) => [cause, remedy, ...actions.map((a) => a.command)])
    .join(" ");
const reasonsOf = (...args: Parameters<typeof alertsOf>) =>
  alertsOf(...args).map(({ reason }) => reason);

function fallBehind(cluster: OperatedCluster, link: object) {
  cluster.change({ kind: "set_in_sync", before: [n2], nodes: [] });
  cluster.reportPool(n1, { standbys: [{ node: n2, ...link }] });
}

function drain(cluster: OperatedCluster, ...nodes: (typeof n1)[]) {
  for (const nodeId of nodes)
    cluster.commit({ kind: "set_eligibility", nodeId, eligibility: "drain" });
  cluster.plan();
}

const cases: [string, (cluster: OperatedCluster) => unknown, string[], RegExp?][] = [
  ["all copies are in sync", () => {}, []],
  [
    "a standby receives its first copy",
    (c) => {
      fallBehind(c, { transfer: { sentBytes: 1 } });
      c.reportPool(n2, { newest: undefined });
    },
    [],
  ],
  [
    "an old copy takes long to catch up",
    (c) => fallBehind(c, { transfer: { sentBytes: 1 } }),
    ["volume_degraded"],
    /n2 lags/,
  ],
  ["a drain moves the volume", (c) => drain(c, n1), []],
  [
    "a standby lags",
    (c) => fallBehind(c, { lagMs: 90_000 }),
    ["volume_degraded"],
    /1 of 2 copies in sync: n2 lags by more than max_loss/,
  ],
  [
    "the first copy fails",
    (c) => fallBehind(c, { error: "The stream ended." }),
    ["volume_degraded"],
    /to n2 fails: the stream ended\. Check/,
  ],
  [
    "the standby is down",
    (c) => c.setStatus(n2, "failed"),
    ["node_lost", "volume_degraded"],
    /standby n2 is down/,
  ],
  [
    "nodes are too few",
    (c) => {
      c.deploy(database({ count: 4 }));
      c.plan();
      c.catchUp();
    },
    ["volume_degraded"],
    /3 of 4 .* no further node/,
  ],
  [
    "a failover runs",
    (c) => {
      c.setStatus(n1, "failed");
      c.plan(10_000);
    },
    ["node_lost", "primary_down"],
    /the primary copy.*Wait for the failover/,
  ],
  [
    "the primary is down and the standby lags",
    (c) => {
      fallBehind(c, {});
      c.setStatus(n1, "failed");
    },
    ["node_lost", "primary_down"],
    /because no standby is in sync\. Bring back n1, or .* skein volume failover data/,
  ],
  [
    "the primary was removed",
    (c) => {
      fallBehind(c, {});
      c.commit({ kind: "remove_node", nodeId: n1 });
    },
    ["primary_down"],
    /n1 was removed.*\. Fail over to n2/,
  ],
  [
    "the primary of a single copy was removed, and a running node has its pool",
    (c) => {
      c.deploy(database({ count: 1 }));
      c.plan();
      c.change({ kind: "forget_copy", node: n2 });
      c.commit({ kind: "remove_node", nodeId: n1 });
      c.plan();
    },
    ["primary_down"],
    /the copy on n2 is from .* or fail over to that copy.* skein volume failover data/,
  ],
  [
    "voters are too few",
    (c) => {
      c.voters = 1;
      c.plan();
    },
    ["failover_unavailable"],
    /fewer than 3 voters/,
  ],
  [
    "a drain's move fails",
    (c) => {
      drain(c, n1);
      c.step("abort", { error: "No space." });
    },
    ["volume_operation_failed"],
    /moved off n1: no space/,
  ],
  [
    "a drain has no target",
    (c) => {
      c.deploy(database({ count: 1 }));
      drain(c, n1, n2, n3);
    },
    ["drain_blocked"],
    /no other node can take it/,
  ],
  [
    "a pool cannot grow",
    (c) => c.reportPool(n1, { usedBytes: 2_000, error: "No space." }),
    ["pool_full"],
    /on n1 is 97% full/,
  ],
  [
    "a standby's pool is broken",
    (c) => {
      fallBehind(c, { error: "Broken." });
      c.reportPool(n2, { error: "Broken." });
    },
    ["pool_error"],
    /on n2 has an error: broken/,
  ],
  [
    "diverged data is kept",
    (c) => c.reportPool(n2, { diverged: 1 }),
    ["data_diverged"],
    /kept on n2/,
  ],
];

for (const [condition, arrange, reasons, text = /^$/] of cases) {
  t.test(`volume alerts: ${reasons.join(" and ") || "none"} when ${condition}`, async (t) => {
    const cluster = new OperatedCluster().protect();
    arrange(cluster);
    t.strictSame(reasonsOf(cluster), reasons);
    t.match(textOf(cluster), text);
    t.notMatch(textOf(cluster), /volume reset|only copy/);
  });
}

t.test("volume alerts: volumes that share a pool raise one alert", async (t) => {
  const cluster = new OperatedCluster(database({}, ["data", "wal"])).protect(["data", "wal"]);
  fallBehind(cluster, { lagMs: 90_000 });
  t.strictSame(
    alertsOf(cluster).map(({ object, namespace }) => [object, namespace]),
    [["volume/data", "shop"]],
  );
  t.match(textOf(cluster), /data and wal/);
});

t.test(
  "volume alerts: a failed conversion lasts through its retry, without the error for viewers",
  async (t) => {
    const cluster = new OperatedCluster();
    cluster.plan();
    t.strictSame(reasonsOf(cluster), []);
    cluster.step("abort", { error: "Cannot read payroll.db." });
    t.match(textOf(cluster), /n1 cannot convert it: cannot read payroll/);
    cluster.plan(3_600_000);
    t.equal(cluster.view.state, "converting");
    t.match(textOf(cluster, { audience: "viewer" }), /n1 cannot convert it\. Fix/);
  },
);

t.test("backup alerts: each problem raises one, unless backups are paused", async (t) => {
  const failed = { atMs: 1, error: "Access denied." };
  const late = { nowMs: 3 * 86_400_000 };
  const reasons = (status: Partial<BackupStatus>, more = {}) =>
    reasonsOf(backedUpCluster(status), more);
  t.strictSame(reasons({}), []);
  t.strictSame(reasons({}, late), ["backup_overdue"]);
  t.strictSame(reasons({ failure: failed }, late), ["backup_failed"]);
  t.strictSame(reasons({ check: failed, prune: failed }), [
    "backup_check_failed",
    "backup_prune_failed",
  ]);
  const state = { ...backedUpCluster().state, clusterBackup: { isPaused: true } };
  t.strictSame(reasons({}, { ...late, state }), []);
  t.strictSame(reasons({}, { state: { ...state, clusterBackup: {} } }), ["cluster_backup_off"]);
});

t.test("the data does not count as unavailable while its primary's daemon restarts", async (t) => {
  const cluster = new OperatedCluster().protect();
  cluster.observations.members.set(n1, { status: "failed", isGone: true, sinceMs: 0 });
  t.strictSame(reasonsOf(cluster, { nowMs: 5_000 }), ["node_lost"]);
  t.strictSame(reasonsOf(cluster, { nowMs: 20_000 }), ["node_lost", "primary_down"]);
});

t.test("a primary under an extended lease is degraded, and down only after it", async (t) => {
  const cluster = new OperatedCluster().protect();
  cluster.change({ kind: "extend_lease", durationMs: 300_000 });
  cluster.setStatus(n1, "left");
  t.strictSame(reasonsOf(cluster, { nowMs: 5_000 }), ["node_lost"]);
  t.strictSame(reasonsOf(cluster, { nowMs: 200_000 }), ["node_lost", "volume_degraded"]);
  t.match(textOf(cluster), "A failover would lose the writes since it stopped");
  t.strictSame(reasonsOf(cluster, { nowMs: 301_000 }), ["node_lost", "primary_down"]);
  const alerts = JSON.stringify(alertsOf(cluster, { nowMs: 301_000 }));
  t.match(alerts, /no standby takes over by itself, because .* longer than max_loss/);
  t.match(alerts, "Start the daemon on n1, which loses nothing");
  t.match(alerts, "skein volume failover data --accept-loss");
});

t.test("a sharp drop in a backup's size is an alert that names the backup before it", async (t) => {
  const cluster = backedUpCluster({ drop: { atMs: 1_000, id: "full", bytes: 2 ** 20 } });
  t.match(textOf(cluster), /shrunk from 1 MiB to 1 B.*restore backup full/);
  t.strictSame(reasonsOf(cluster, { nowMs: 4 * 86_400_000 }), ["backup_overdue"]);
});

t.test("a standby that returns from a long reboot gets a minute to catch up", async (t) => {
  const cluster = new OperatedCluster().protect();
  const returnedMs = 200_000;
  fallBehind(cluster, { lagMs: 180_000 });
  cluster.observations.members.set(n2, { status: "alive", sinceMs: returnedMs });
  t.strictSame(reasonsOf(cluster, { nowMs: returnedMs + 59_000 }), []);
  t.strictSame(reasonsOf(cluster, { nowMs: returnedMs + 60_000 }), ["volume_degraded"]);
});
