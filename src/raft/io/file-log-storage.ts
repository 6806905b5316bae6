// Durable Raft storage: a segmented write-ahead log plus snapshot files.

import { assert, messageOf } from "../../lib/index.ts";
import type { Entry, EntryRange, HardState, LogStorage, SnapshotMeta } from "../log-storage.ts";
import { entrySize } from "../raft-log.ts";
import { type Disk, nodeDisk } from "./disk.ts";
import { assertLogComplete, findSnapshot, LogState } from "./log-state.ts";
import { hasSegments } from "./segment-files.ts";
import type { LogRecord } from "./segment-frame.ts";
import { SegmentLog } from "./segment-log.ts";
import {
  listSnapshotFiles,
  readSnapshotFile,
  type SnapshotFile,
  writeSnapshotFile,
} from "./snapshot-file.ts";
import { corruptLogError, StorageError } from "./storage-error.ts";

const defaultSegmentBytes = 16 * 2 ** 20;
/** The previous snapshot is kept in case the newest becomes unreadable. */
const keptSnapshots = 2;

export type FileLogStorageOptions = {
  /** Created if missing. Must contain nothing but the log. */
  readonly directory: string;
  readonly segmentBytes?: number;
  /** Defaults to the real file system. */
  readonly disk?: Disk;
  /** Called once, on the first IO error. All later calls fail, so the process should exit. */
  readonly onFatal?: (error: StorageError) => void;
};

type SaveBatch = Parameters<LogStorage["save"]>[0];

/**
 * Opens a node's log and recovers every write that was acknowledged as durable.
 * @throws StorageError `corrupt_log`, `directory_in_use`, `storage_failed`.
 */
export async function openFileLogStorage(options: FileLogStorageOptions): Promise<LogStorage> {
  const { directory, disk = nodeDisk } = options;
  let lock: Disposable | undefined;
  try {
    await disk.makeDirectory(directory);
    lock = disk.lock(directory);
    return await openLocked(options, lock);
  } catch (cause) {
    lock?.[Symbol.dispose]();
    if (cause instanceof StorageError) throw cause;
    const text = `Cannot open the Raft log in ${directory}: ${messageOf(cause)}. Fix the cause, then start the node again.`;
    throw new StorageError("storage_failed", text, { cause });
  }
}

async function openLocked(
  {
    directory,
    disk = nodeDisk,
    segmentBytes = defaultSegmentBytes,
    onFatal,
  }: FileLogStorageOptions,
  lock: Disposable,
): Promise<LogStorage> {
  const files = await listSnapshotFiles(disk, directory);
  if (files[0] !== undefined && !(await hasSegments(disk, directory))) {
    // Without its votes and entries, this node cannot safely act as the same member.
    throw corruptLogError({ path: directory, offset: 0 }, "there are snapshots, but no segments");
  }
  const state = new LogState();
  // A killed process may have left unsynced directory entries. A power loss would drop those files,
  // along with everything that this process writes to them.
  const directorySync = disk.syncDirectory(directory);
  // Run all three concurrently. The log almost always refers to the newest snapshot.
  const newest = files[0] && readSnapshotFile(disk, files[0]);
  const opening = SegmentLog.open({
    disk,
    directory,
    segmentBytes,
    onRecord: (record, position) => state.replay(record, position),
    headRecords: () => state.headRecords(),
  });
  await Promise.allSettled([directorySync, newest, opening]);
  const log = await opening;
  try {
    await directorySync;
    const read = (file: SnapshotFile) =>
      file === files[0] && newest !== undefined ? newest : readSnapshotFile(disk, file);
    state.snapshot = await findSnapshot(disk, files, { read, state, log });
    if (state.entries.isEmpty) state.entries.clear({ nextIndex: (state.snapshotIndex ?? 0) + 1 });
    assertLogComplete(state, log);
    return new FileLogStorage({ disk, directory, log, state, lock, onFatal });
  } catch (error) {
    await log.close();
    throw error;
  }
}

class FileLogStorage implements LogStorage {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #log: SegmentLog;
  readonly #state: LogState;
  readonly #lock: Disposable;
  readonly #onFatal: FileLogStorageOptions["onFatal"];
  /** Serializes writes. The queue stays short, since the contract allows one save at a time. */
  #writing: Promise<void> | undefined;
  #failure: StorageError | undefined;
  #isClosed = false;

  constructor(parts: {
    readonly disk: Disk;
    readonly directory: string;
    readonly log: SegmentLog;
    readonly state: LogState;
    readonly lock: Disposable;
    readonly onFatal: FileLogStorageOptions["onFatal"];
  }) {
    this.#disk = parts.disk;
    this.#directory = parts.directory;
    this.#log = parts.log;
    this.#state = parts.state;
    this.#lock = parts.lock;
    this.#onFatal = parts.onFatal;
  }

  hardState(): HardState {
    return this.#state.hardState;
  }

  firstIndex(): number {
    return this.#state.entries.firstIndex;
  }

  lastIndex(): number {
    return this.#state.entries.lastIndex;
  }

  snapshotMeta(): SnapshotMeta | undefined {
    return this.#state.snapshot?.meta;
  }

  term(index: number): number | undefined {
    const { snapshot, entries } = this.#state;
    if (index === snapshot?.meta.index) return snapshot.meta.term;
    return entries.at(index)?.term;
  }

  entries({ from, to, maxBytes }: EntryRange): readonly Entry[] {
    const { entries } = this.#state;
    assert(from >= entries.firstIndex, "compacted entries are never read");
    const found: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= to; index += 1) {
      // Take one entry from the cache, or a run of adjacent entries in one disk read.
      const cached = entries.getCached(index);
      const next =
        cached === undefined ? this.#readRun(index, { to, maxBytes: maxBytes - bytes }) : [cached];
      if (next.length === 0) break;
      for (const entry of next) {
        bytes += entrySize(entry);
        if (bytes > maxBytes && found.length > 0) return found;
        found.push(entry);
      }
      index += next.length - 1;
    }
    return found;
  }

  /** Reads the entries from `from` that are adjacent in one file, at least one if it exists. */
  #readRun(from: number, { to, maxBytes }: Omit<EntryRange, "from">): readonly Entry[] {
    const { entries } = this.#state;
    const first = entries.at(from)?.position;
    if (first === undefined) return [];
    let { bytes } = first;
    for (let index = from + 1; index <= to; index += 1) {
      const next = entries.at(index)?.position;
      const isAdjacent = next?.segment === first.segment && next.offset === first.offset + bytes;
      if (!isAdjacent || bytes + next.bytes > maxBytes) break;
      bytes += next.bytes;
    }
    this.#assertUsable();
    try {
      return this.#log.read(first, bytes).map((record, position) => {
        const isExpected = record.kind === "entry" && record.entry.index === from + position;
        if (isExpected) return record.entry;
        const { path } = first.segment;
        throw corruptLogError(
          { path, offset: first.offset },
          `entry ${from + position} is missing`,
        );
      });
    } catch (error) {
      throw this.#fail(error);
    }
  }

  save({ hardState, entries }: SaveBatch): Promise<void> {
    return this.#write(async () => {
      const first = entries[0];
      if (first !== undefined) this.#assertFits(entries, first.index);
      const records: LogRecord[] = entries.map((entry) => ({ kind: "entry", entry }));
      // Written after the entries, so that its commit index never points past them.
      if (hardState !== undefined) records.push({ kind: "hard_state", hardState });
      if (records.length === 0) return;
      const positions = await this.#log.append(records);
      for (const [i, entry] of entries.entries()) {
        const position = positions[i];
        assert(position !== undefined, "every record has a position");
        this.#state.entries.add(entry, position);
        this.#state.entries.cache(entry);
      }
      if (hardState !== undefined) this.#state.hardState = hardState;
    });
  }

  saveSnapshot(meta: SnapshotMeta, data: Uint8Array): Promise<void> {
    return this.#write(async () => {
      const state = this.#state;
      assert(meta.index >= (state.snapshotIndex ?? 0), "snapshots are never older than the last");
      const replacesLog = this.term(meta.index) !== meta.term;
      const file = await writeSnapshotFile(this.#disk, this.#directory, { meta, data });
      const { index, term } = meta;
      await this.#log.append([{ kind: "snapshot", id: { index, term }, replacesLog }]);
      state.recordSnapshot(meta, { replacesLog });
      state.snapshot = { meta, file };
      // Delete old snapshots last: until the record is durable, a restart needs them.
      const files = await listSnapshotFiles(this.#disk, this.#directory);
      for (const old of files.slice(keptSnapshots)) await this.#disk.remove(old.path);
      if (replacesLog) await this.#log.dropBefore(undefined);
    });
  }

  async loadSnapshot(): Promise<
    { readonly meta: SnapshotMeta; readonly data: Uint8Array } | undefined
  > {
    this.#assertUsable();
    const { snapshot } = this.#state;
    if (snapshot === undefined) return undefined;
    const { meta, file, data } = snapshot;
    if (data !== undefined) {
      // The data verified during open is read once at startup, then released.
      this.#state.snapshot = { meta, file };
      return { meta, data };
    }
    try {
      return await readSnapshotFile(this.#disk, file);
    } catch (error) {
      throw this.#fail(error);
    }
  }

  compact(index: number): Promise<void> {
    return this.#write(async () => {
      const { entries, snapshotIndex } = this.#state;
      entries.dropUpTo(Math.min(index, snapshotIndex ?? 0));
      // Positions grow with the index, so nothing before the first entry's segment is needed.
      await this.#log.dropBefore(entries.at(entries.firstIndex)?.position.segment.number);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#writing;
    await this.#log.close();
    this.#lock[Symbol.dispose]();
  }

  #assertUsable(): void {
    if (this.#isClosed) {
      throw new StorageError(
        "storage_closed",
        `The Raft log in ${this.#directory} is closed. It reopens when the daemon restarts.`,
      );
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  #assertFits(entries: readonly Entry[], firstIndex: number): void {
    const { lastIndex } = this.#state.entries;
    assert(firstIndex <= lastIndex + 1, "entries are consecutive");
    assert(firstIndex >= this.#state.entries.firstIndex, "compacted entries are never rewritten");
    const isConsecutive = entries.every(({ index }, i) => index === firstIndex + i);
    assert(isConsecutive, "the entries of a batch are consecutive");
  }

  async #write(task: () => Promise<void>): Promise<void> {
    this.#assertUsable();
    const previous = this.#writing;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#writing = promise;
    try {
      if (previous !== undefined) await previous;
      if (this.#failure !== undefined) throw this.#failure;
      await task();
    } catch (error) {
      throw this.#fail(error);
    } finally {
      if (this.#writing === promise) this.#writing = undefined;
      resolve();
    }
  }

  /** Fails the storage permanently, because the disk's contents are now unknown. */
  #fail(cause: unknown): StorageError {
    if (this.#failure !== undefined) return this.#failure;
    const text = `The Raft log in ${this.#directory} failed: ${messageOf(cause)}. The node must stop. Check the disk before starting it again.`;
    this.#failure =
      cause instanceof StorageError ? cause : new StorageError("storage_failed", text, { cause });
    this.#onFatal?.(this.#failure);
    return this.#failure;
  }
}
