// Holds the backups of a volume whose files were restored without loading their dump. That happens if
// no service ran the database at the time, or if only its own tools can load the dump.

import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import type { VolumeBackup } from "./coverage.ts";

/** The time to load a restored dump. It is limited, so that no oversight ends the backups. */
const dumpLoadMs = 86_400_000;

/** Whether a restore has brought back a dump, and no backup since has said that it is loaded. */
export function hasUnloadedDump({ status }: VolumeBackup, nowMs: number): boolean {
  const restoredAtMs = status?.dumpRestoredAtMs;
  if (restoredAtMs === undefined) return false;
  return Math.abs(nowMs - restoredAtMs) < dumpLoadMs;
}

/**
 * Why a backup of these volumes waits, with the remedy and without a final full stop. Its command
 * would replace a restored dump with one of the files that the dump is meant to repair.
 */
export function findUnloadedDump(
  backups: readonly VolumeBackup[],
  nowMs: number,
): string | undefined {
  const restored = backups.find((backup) => hasUnloadedDump(backup, nowMs));
  if (restored === undefined) return undefined;
  const { volume } = restored;
  return `A backup would replace the dump that was restored to ${volume}, so it waits for up to a day. Load that dump, and then run: skein volume backup ${shellQuoteIfNeeded(volume)}`;
}
