// Describes the backups of data that is neither in a pool nor stopped for them.

import { maxBackupErrorLength } from "../../../model/state/backups/backup-status.ts";
import { describeStopRemedy } from "../../../model/state/backups/live-database.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import {
  type Capture,
  InconsistentDataError,
} from "../../volumes/io/databases/capture-databases.ts";
import type { LiveData } from "../../volumes/io/databases/live-data.ts";

export type LiveRead = { readonly data: LiveData; readonly capture: Capture };

export function labelLiveRead({ isIdle, copy, isLinked, database }: Capture) {
  if (isIdle) return { method: "stopped" };
  return { method: copy && !isLinked ? "paused" : "live", ...(database && { database }) };
}

/** The status of a backup whose files were in use. */
export function describeLiveRead({ copy, isLinked, hasDump }: Capture) {
  if (copy === undefined || isLinked)
    return { isLive: true, hasDump: hasDump || undefined } as const;
  return { wasPaused: true } as const;
}

/** Completes the message about a database that can be neither copied nor dumped. */
export function addRemedy(member: VolumeBackup, error: unknown): unknown {
  if (!(error instanceof InconsistentDataError)) return error;
  const snapshots = member.kind === "volume" ? "give it snapshots with `x-copies: 1`, or " : "";
  const remedy = `Correct that, or ${snapshots}${describeStopRemedy(member)}`;
  // A status has room for only so much, and the remedy is at its end.
  const cause = error.message.slice(0, maxBackupErrorLength - remedy.length - 1);
  return new Error(`${cause} ${remedy}`);
}
