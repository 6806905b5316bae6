// The defaults and limits of volume protection. The CLI reads them without loading a schema.

export const maxCopies = 5;
export const minIntervalMs = 1_000;
export const maxKeptSnapshots = 200;
export const minBackupKeepMs = 3_600_000;
export const defaultCommandTimeoutMs = 1_800_000;
export const defaultBackup = { cron: "@hourly", timezone: "UTC", keepMs: 30 * 86_400_000 };

/** A healthy standby lags by one interval plus one transfer. */
export function minMaxLossMs(intervalMs: number): number {
  return 2 * intervalMs;
}

export function defaultMaxLossMs(intervalMs: number): number {
  return Math.max(60_000, 3 * intervalMs);
}

export const defaultReplication = {
  copies: { count: 1, intervalMs: 5_000, failover: "auto", maxLossMs: 60_000 },
  snapshots: { hourly: 6, daily: 2, weekly: 0 },
} as const;
