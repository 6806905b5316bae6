// What each operation may cost its users while it runs. Whatever is not listed costs nothing. A node
// that leaves also takes its own address away, and breaks the connections to a floating one it holds.

export type Cost = {
  /** How long an affected database may refuse commits. */
  readonly databasePauseMs?: number;
  /** For how long after its start any request or commit may fail. */
  readonly disruptionMs?: number;
  /** Whether a volume may have too few copies in sync. */
  readonly degradesCopies?: boolean;
  /** Whether the application may be unreachable. */
  readonly isOffline?: boolean;
  /** Whether its volume may be missing. */
  readonly deletesData?: boolean;
  /** The reasons of alerts that may appear. */
  readonly alerts?: readonly string[];
};

export const costs = {
  /** A volume has one writer, so the old server stops before the new one starts. */
  "replacing a database": { databasePauseMs: 45_000 },
  /** That shows only after the old server has stopped. It is down until the rollback. */
  "a database that never becomes ready": { databasePauseMs: 180_000 },
  /** Its volume keeps its copies and backups. A source reports what is missing until it has synced. */
  "removing an application": { isOffline: true, alerts: ["source_drifted"] },
  /** It also loses the rows since the last backup. The data counts as lost until it is downloaded. */
  "deleting and restoring a namespace": {
    isOffline: true,
    deletesData: true,
    alerts: ["data_lost"],
  },
  /** A database on that node stops for the last snapshot, and its volume gets another standby. */
  "draining a node": {
    databasePauseMs: 60_000,
    degradesCopies: true,
    alerts: ["volume_degraded", "failover_unavailable"],
  },
  /** As a drain, but its standbys stay and catch up. An announced absence raises no alert. */
  "rebooting a node": { databasePauseMs: 60_000, degradesCopies: true },
  /** A database on that node fails over when its lease has expired, and loses up to `max_loss`. */
  "losing a node": {
    disruptionMs: 15_000,
    databasePauseMs: 90_000,
    degradesCopies: true,
    alerts: [
      "node_lost",
      "primary_down",
      "volume_degraded",
      "failover_unavailable",
      "data_diverged",
    ],
  },
  /**
   * Running tasks keep serving. A job that starts there before the node has noticed may fail.
   * The node can start no database, so a volume whose standby it holds cannot fail over.
   */
  "a full engine disk": {
    alerts: ["disk_unwritable", "start_failed", "job_failed", "failover_unavailable"],
  },
  /** Containers and the proxy keep running, but the node ships and receives no snapshots. */
  "restarting a daemon": {
    degradesCopies: true,
    alerts: ["node_lost", "volume_degraded", "failover_unavailable"],
  },
} as const satisfies Record<string, Cost>;
