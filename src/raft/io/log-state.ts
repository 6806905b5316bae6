// Rebuilds the log's state from its records at startup and checks that nothing is missing.

import { assertNever } from "../../lib/index.ts";
import type { EntryId, HardState, SnapshotMeta } from "../log-storage.ts";
import type { Snapshot } from "../raft-log.ts";
import type { Disk } from "./disk.ts";
import { EntryIndex } from "./entry-index.ts";
import type { LogRecord } from "./segment-frame.ts";
import type { SegmentLog } from "./segment-log.ts";
import type { RecordPosition } from "./segment-scan.ts";
import type { SnapshotFile } from "./snapshot-file.ts";
import { corruptLogError } from "./storage-error.ts";

/** Size of the entry cache. Members that lag further are served from disk. */
const maxTailBytes = 8 * 2 ** 20;

export type StoredSnapshot = {
  readonly meta: SnapshotMeta;
  readonly file: SnapshotFile;
  /** The data verified when the log was opened. Released after its first use. */
  readonly data?: Uint8Array;
};

/** The state that results from replaying the records. */
export class LogState {
  readonly entries = new EntryIndex({ maxTailBytes });
  hardState: HardState = { term: 0, vote: undefined, commitIndex: 0 };
  snapshot: StoredSnapshot | undefined;
  /** The snapshot that the records refer to. Its file is looked up after the replay. */
  snapshotId: EntryId | undefined;

  get snapshotIndex(): number | undefined {
    return this.snapshot?.meta.index;
  }

  headRecords(): readonly LogRecord[] {
    const { hardState, snapshotId } = this;
    const records: LogRecord[] = [{ kind: "hard_state", hardState }];
    if (snapshotId !== undefined)
      records.push({ kind: "snapshot", id: snapshotId, replacesLog: false });
    return records;
  }

  replay(record: LogRecord, position: RecordPosition): void {
    switch (record.kind) {
      case "entry": {
        const { entry } = record;
        if (!this.entries.isEmpty && entry.index > this.entries.lastIndex + 1) {
          const { path } = position.segment;
          const failure = `entry ${entry.index} follows entry ${this.entries.lastIndex}`;
          throw corruptLogError({ path, offset: position.offset }, failure);
        }
        this.entries.add(entry, position);
        return;
      }
      case "hard_state":
        this.hardState = record.hardState;
        return;
      case "snapshot":
        this.recordSnapshot(record.id, { replacesLog: record.replacesLog });
        return;
      default:
        assertNever(record);
    }
  }

  recordSnapshot(
    { index, term }: EntryId,
    { replacesLog }: { readonly replacesLog: boolean },
  ): void {
    this.snapshotId = { index, term };
    if (replacesLog) this.entries.clear({ nextIndex: index + 1 });
  }
}

/**
 * Finds the snapshot that the log refers to. If it is unreadable, falls back to an older one,
 * provided that the log still has every later entry.
 */
export async function findSnapshot(
  disk: Disk,
  files: readonly SnapshotFile[],
  {
    read,
    state: { snapshotId, entries },
    log,
  }: {
    readonly read: (file: SnapshotFile) => Promise<Snapshot>;
    readonly state: LogState;
    readonly log: SegmentLog;
  },
): Promise<StoredSnapshot | undefined> {
  if (snapshotId === undefined) {
    // A snapshot without a record was being written when the process died.
    for (const file of files) await disk.remove(file.path);
    return undefined;
  }
  let failure: unknown;
  for (const file of files) {
    const isReferenced = file.index === snapshotId.index && file.term === snapshotId.term;
    const isOlder = file.index < snapshotId.index && !entries.isEmpty;
    if (!isReferenced && !(isOlder && entries.firstIndex <= file.index + 1)) {
      if (file.index >= snapshotId.index) await disk.remove(file.path);
      continue;
    }
    try {
      return { ...(await read(file)), file };
    } catch (error) {
      failure ??= error;
    }
  }
  throw (
    failure ??
    corruptLogError(log.end, `snapshot ${snapshotId.index} of term ${snapshotId.term} is missing`)
  );
}

/** Detects losses that checksums cannot reveal: a missing file or a truncated log. */
export function assertLogComplete(
  { entries, hardState, snapshotId, snapshotIndex }: LogState,
  log: SegmentLog,
): void {
  const { firstIndex, lastIndex } = entries;
  if (firstIndex > (snapshotIndex ?? 0) + 1) {
    const failure = `the entries from ${(snapshotIndex ?? 0) + 1} to ${firstIndex - 1} are missing`;
    throw corruptLogError(log.end, failure);
  }
  const mustReach = Math.max(hardState.commitIndex, snapshotId?.index ?? 0);
  if (lastIndex < mustReach) {
    const failure = `the log ends at entry ${lastIndex}, but entry ${mustReach} was committed`;
    throw corruptLogError(log.end, failure);
  }
}
