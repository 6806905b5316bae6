// The core's view of the log: durable entries, the unstable tail, and the commit and applied
// indexes.

import { assert } from "../lib/index.ts";
import type { Entry, EntryId, EntryRange, LogReader, SnapshotMeta } from "./log-storage.ts";
import { RaftError } from "./raft-error.ts";

/** Approximate size of an entry without its data, on the wire and on disk. */
const entryOverheadBytes = 32;

export function entrySize(entry: Entry): number {
  return entry.data.byteLength + entryOverheadBytes;
}

export type Snapshot = { readonly meta: SnapshotMeta; readonly data: Uint8Array };

/**
 * The durable entries, read through a {@link LogReader}, followed by a tail that is not yet
 * durable. The reader may hold superseded entries from the tail's start on; they are never read.
 *
 * Invariant: `appliedIndex <= applyingIndex <= commitIndex <= lastIndex`.
 */
export class RaftLog {
  readonly #reader: LogReader;
  /** Index of `#tail[0]`; everything below it is durable. */
  #tailStart: number;
  #tail: Entry[] = [];
  #pendingSnapshot: Snapshot | undefined;
  #commitIndex: number;
  #applyingIndex: number;
  #appliedIndex: number;

  constructor(
    reader: LogReader,
    { commitIndex, appliedIndex }: { readonly commitIndex: number; readonly appliedIndex: number },
  ) {
    this.#reader = reader;
    this.#tailStart = reader.lastIndex() + 1;
    this.#commitIndex = Math.max(commitIndex, reader.snapshotMeta()?.index ?? 0);
    assert(this.#commitIndex <= this.lastIndex, "the commit index on disk is within the log");
    assert(appliedIndex <= this.#commitIndex, "only committed entries are applied");
    this.#applyingIndex = appliedIndex;
    this.#appliedIndex = appliedIndex;
  }

  get commitIndex(): number {
    return this.#commitIndex;
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  get lastIndex(): number {
    return this.#tailStart + this.#tail.length - 1;
  }

  /** Index of the last durable entry. */
  get stableIndex(): number {
    return this.#tailStart - 1;
  }

  get firstIndex(): number {
    const pending = this.#pendingSnapshot;
    return pending === undefined ? this.#reader.firstIndex() : pending.meta.index + 1;
  }

  get lastEntry(): EntryId {
    const index = this.lastIndex;
    return { index, term: this.term(index) ?? 0 };
  }

  /** A snapshot from the leader that is not yet durable. */
  get pendingSnapshot(): Snapshot | undefined {
    return this.#pendingSnapshot;
  }

  /** The newest durable snapshot, which can be sent to peers. */
  get snapshotMeta(): SnapshotMeta | undefined {
    return this.#reader.snapshotMeta();
  }

  /** Returns undefined for a compacted or absent entry, and 0 for index 0. */
  term(index: number): number | undefined {
    if (index >= this.#tailStart) return this.#tail[index - this.#tailStart]?.term;
    const pending = this.#pendingSnapshot?.meta;
    if (pending !== undefined) return index === pending.index ? pending.term : undefined;
    const meta = this.#reader.snapshotMeta();
    if (index === meta?.index) return meta.term;
    if (index === 0) return this.#reader.firstIndex() === 1 ? 0 : undefined;
    return this.#reader.term(index);
  }

  matches({ index, term }: EntryId): boolean {
    return this.term(index) === term;
  }

  /** Whether the log has a conflicting entry at that index. False if compacted or absent. */
  conflictsWith({ index, term }: EntryId): boolean {
    const own = this.term(index);
    return own !== undefined && own !== term;
  }

  /**
   * Finds the last entry at or below `index` whose term is at most `term`. Later entries cannot
   * match a log that has `term` at `index`. A returned term of 0 means unknown.
   */
  lastPossibleMatch({ index, term }: EntryId): EntryId {
    for (let candidate = index; candidate > 0; candidate -= 1) {
      const candidateTerm = this.term(candidate);
      if (candidateTerm === undefined) return { index: candidate, term: 0 };
      if (candidateTerm <= term) return { index: candidate, term: candidateTerm };
    }
    return { index: 0, term: 0 };
  }

  /** Returns entries `from` to `to` inclusive, up to `maxBytes` but at least one. */
  entries({ from, to, maxBytes }: EntryRange): readonly Entry[] {
    const result: Entry[] = [];
    let bytes = 0;
    const stableTo = Math.min(to, this.stableIndex);
    if (from <= stableTo) {
      result.push(...this.#reader.entries({ from, to: stableTo, maxBytes }));
      if (result.length < stableTo - from + 1) return result;
      for (const entry of result) bytes += entrySize(entry);
    }
    for (let index = Math.max(from, this.#tailStart); index <= to; index += 1) {
      const entry = this.#tail[index - this.#tailStart];
      if (entry === undefined) break;
      bytes += entrySize(entry);
      if (bytes > maxBytes && result.length > 0) break;
      result.push(entry);
    }
    return result;
  }

  /** Appends entries, replacing everything from the first one's index on. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index > this.#commitIndex, "a committed entry is never superseded");
    assert(first.index <= this.lastIndex + 1, "entries are appended without a gap");
    if (first.index < this.#tailStart) {
      this.#tailStart = first.index;
      this.#tail = [];
    } else {
      this.#tail.length = first.index - this.#tailStart;
    }
    this.#tail.push(...entries);
  }

  /** @throws RaftError `entries_lost` if the log ends before `index`. */
  commitTo(index: number): boolean {
    if (index <= this.#commitIndex) return false;
    if (index > this.lastIndex) {
      throw new RaftError(
        "entries_lost",
        `Entry ${index} was committed with this node's acknowledgement, but its log ends at ${this.lastIndex}. The data directory lost entries, so the node must join again.`,
      );
    }
    this.#commitIndex = index;
    return true;
  }

  /** Replaces the whole log with the leader's snapshot. */
  restore(snapshot: Snapshot): void {
    assert(snapshot.meta.index > this.#commitIndex, "a snapshot only moves the log forward");
    this.#pendingSnapshot = snapshot;
    this.#tail = [];
    this.#tailStart = snapshot.meta.index + 1;
    this.#commitIndex = snapshot.meta.index;
  }

  /** Returns the entries that are not yet durable. */
  unstableEntries(): readonly Entry[] {
    return this.#tail.slice();
  }

  get hasUnstable(): boolean {
    return this.#tail.length > 0 || this.#pendingSnapshot !== undefined;
  }

  /** Records a finished write. Entries that were superseded meanwhile stay unstable. */
  markPersisted({
    entries,
    snapshot,
  }: {
    readonly entries: readonly Entry[];
    readonly snapshot: Snapshot | undefined;
  }): void {
    if (snapshot !== undefined) {
      this.#applyingIndex = Math.max(this.#applyingIndex, snapshot.meta.index);
      this.#appliedIndex = Math.max(this.#appliedIndex, snapshot.meta.index);
      if (this.#pendingSnapshot === snapshot) this.#pendingSnapshot = undefined;
    }
    // A newer snapshot will replace whatever was written.
    if (this.#pendingSnapshot !== undefined) return;
    const written = entries.findLast(
      ({ index, term }) => index >= this.#tailStart && this.term(index) === term,
    );
    if (written === undefined) return;
    this.#tail.splice(0, written.index - this.#tailStart + 1);
    this.#tailStart = written.index + 1;
  }

  /** Returns the next committed entries to apply. Each is returned once, and only when durable. */
  takeCommitted(maxBytes: number): readonly Entry[] {
    const to = Math.min(this.#commitIndex, this.stableIndex);
    if (this.#pendingSnapshot !== undefined || this.#applyingIndex >= to) return [];
    const entries = this.entries({ from: this.#applyingIndex + 1, to, maxBytes });
    this.#applyingIndex += entries.length;
    return entries;
  }

  markApplied(index: number): void {
    assert(index <= this.#applyingIndex, "only entries returned by takeCommitted are applied");
    this.#appliedIndex = Math.max(this.#appliedIndex, index);
  }
}
