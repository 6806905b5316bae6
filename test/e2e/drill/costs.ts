// What each operation may cost its users while it runs. Whatever is not listed costs nothing. No
// operation may fail a web request, lose an acknowledged row or end a backup.

export type Cost = {
  /** How long an affected database may refuse commits. */
  readonly databasePauseMs?: number;
  /** Whether a volume may have too few copies in sync. */
  readonly degradesCopies?: boolean;
  /** The reasons of alerts that may appear. */
  readonly alerts?: readonly string[];
};

export const costs = {
  /** A volume has one writer, so the old server stops before the new one starts. */
  "replacing a database": { databasePauseMs: 45_000 },
  /** That shows only after the old server has stopped. It is down until the rollback. */
  "a database that never becomes ready": { databasePauseMs: 180_000 },
  /** A database on that node stops for the last snapshot, and its volume gets another standby. */
  "draining a node": {
    databasePauseMs: 60_000,
    degradesCopies: true,
    alerts: ["volume_degraded", "failover_unavailable"],
  },
  /** Containers and the proxy keep running, but the node ships and receives no snapshots. */
  "restarting a daemon": {
    degradesCopies: true,
    alerts: ["node_lost", "volume_degraded", "failover_unavailable"],
  },
} as const satisfies Record<string, Cost>;
