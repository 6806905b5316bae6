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
import { corruptLog } from "./storage-error.ts";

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
  mark: EntryId | undefined;

  get snapshotIndex(): number | undefined {
    return this.snapshot?.meta.index;
  }

  head(): readonly LogRecord[] {
    const { hardState, mark } = this;
    const records: LogRecord[] = [{ kind: "hard_state", hardState }];
    if (mark !== undefined) records.push({ kind: "snapshot", id: mark, replacesLog: false });
    return records;
  }

  replay(record: LogRecord, position: RecordPosition): void {
    switch (record.kind) {
      case "entry": {
        const { entry } = record;
        if (!this.entries.isEmpty && entry.index > this.entries.lastIndex + 1) {
          const { path } = position.segment;
          const problem = `entry ${entry.index} follows entry ${this.entries.lastIndex}`;
          throw corruptLog({ path, offset: position.offset }, problem);
        }
        this.entries.note(entry, position);
        return;
      }
      case "hard_state":
        this.hardState = record.hardState;
        return;
      case "snapshot":
        this.noteSnapshot(record.id, { replacesLog: record.replacesLog });
        return;
      default:
        assertNever(record);
    }
  }

  noteSnapshot({ index, term }: EntryId, { replacesLog }: { readonly replacesLog: boolean }): void {
    this.mark = { index, term };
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
    state: { mark, entries },
    log,
  }: {
    readonly read: (file: SnapshotFile) => Promise<Snapshot>;
    readonly state: LogState;
    readonly log: SegmentLog;
  },
): Promise<StoredSnapshot | undefined> {
  if (mark === undefined) {
    // A snapshot without a record was being written when the process died.
    for (const file of files) await disk.remove(file.path);
    return undefined;
  }
  let problem: unknown;
  for (const file of files) {
    const isNamed = file.index === mark.index && file.term === mark.term;
    const isOlder = file.index < mark.index && !entries.isEmpty;
    if (!isNamed && !(isOlder && entries.firstIndex <= file.index + 1)) {
      if (file.index >= mark.index) await disk.remove(file.path);
      continue;
    }
    try {
      return { ...(await read(file)), file };
    } catch (error) {
      problem ??= error;
    }
  }
  throw problem ?? corruptLog(log.end, `snapshot ${mark.index} of term ${mark.term} is missing`);
}

/** Detects losses that checksums cannot reveal: a missing file or a truncated log. */
export function assertComplete(
  { entries, hardState, mark, snapshotIndex }: LogState,
  log: SegmentLog,
): void {
  const { firstIndex, lastIndex } = entries;
  if (firstIndex > (snapshotIndex ?? 0) + 1) {
    const problem = `the entries from ${(snapshotIndex ?? 0) + 1} to ${firstIndex - 1} are missing`;
    throw corruptLog(log.end, problem);
  }
  const mustReach = Math.max(hardState.commitIndex, mark?.index ?? 0);
  if (lastIndex < mustReach) {
    const problem = `the log ends at entry ${lastIndex}, but entry ${mustReach} was committed`;
    throw corruptLog(log.end, problem);
  }
}
