// Tracks a sharp drop in the size of a volume's backups, for its alert.

import { elapsedMs } from "../../../lib/index.ts";
import { isSharpDrop } from "../../spec/storage/retention.ts";
import type { BackupStatus } from "./backup-status.ts";

/** Outlasts a weekend. */
export const dropAlertMs = 3 * 86_400_000;
/** Smaller data halves all the time, so only its complete loss is reported. */
const minBytes = 64 * 1024;

export function recentDrop(status: BackupStatus | undefined, nowMs: number): BackupStatus["drop"] {
  return status?.drop && elapsedMs(status.drop.atMs, nowMs) < dropAlertMs ? status.drop : undefined;
}

/** The `drop` to record with a new backup. It ends when the data is back. */
export function nextDrop(
  status: BackupStatus,
  backup: NonNullable<BackupStatus["success"]>,
): BackupStatus["drop"] {
  const earlier = recentDrop(status, backup.atMs);
  if (earlier && isSharpDrop(earlier, backup)) return earlier;
  const before = status.success;
  if (before === undefined || !isSharpDrop(before, backup)) return undefined;
  return before.bytes >= minBytes || backup.bytes === 0
    ? { atMs: backup.atMs, id: before.id, bytes: before.bytes }
    : undefined;
}
