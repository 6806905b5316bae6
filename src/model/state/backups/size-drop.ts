// Tracks a sharp drop in the size of a volume's backups or of their dump, for its alert.

import { elapsedMs } from "../../../lib/index.ts";
import { isSharpDrop } from "../../spec/storage/retention.ts";
import type { BackupStatus } from "./backup-status.ts";

/** Outlasts a weekend. */
export const dropAlertMs = 3 * 86_400_000;
/** Smaller data halves all the time, so only its complete loss is reported. */
const minBytes = 64 * 1024;
/** A dump has no logs or temporary files, so it halves only if rows are missing. */
const minDumpBytes = 1024;

type Success = NonNullable<BackupStatus["success"]>;

export function recentDrop(status: BackupStatus | undefined, nowMs: number): BackupStatus["drop"] {
  return status?.drop && elapsedMs(status.drop.atMs, nowMs) < dropAlertMs ? status.drop : undefined;
}

/** The `drop` to record with a new backup. It ends when the data is back. */
export function nextDrop(status: BackupStatus, backup: Success): BackupStatus["drop"] {
  const earlier = recentDrop(status, backup.atMs);
  if (earlier && isSharpDrop(earlier, { bytes: sizeAfterDrop(earlier, backup) })) return earlier;
  if (status.success === undefined) return undefined;
  const { id, bytes, dumpBytes = 0 } = status.success;
  const { atMs } = backup;
  if (isSharpDrop({ bytes }, backup) && (bytes >= minBytes || backup.bytes === 0))
    return { atMs, id, bytes };
  // The database's own files are much larger than its dump, and keep their size.
  if (dumpBytes >= minDumpBytes && isSharpDrop({ bytes: dumpBytes }, { bytes: backup.dumpBytes }))
    return { atMs, id, bytes: dumpBytes, isDump: true };
  return undefined;
}

/** The size in a backup of what has dropped. */
export function sizeAfterDrop(drop: NonNullable<BackupStatus["drop"]>, backup: Success) {
  return drop.isDump ? backup.dumpBytes : backup.bytes;
}
