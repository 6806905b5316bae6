// The storage interface of the Raft log, and the types that it stores.

import type { NodeId } from "../lib/index.ts";

/** Indexes and terms have 48 bits on disk: 8,900 years at a thousand elections per second. */
export const maxLogNumber = 2 ** 48 - 1;

/** Identifies an entry by its index and the term in which a leader created it. */
export type EntryId = { readonly index: number; readonly term: number };

/**
 * One entry of the replicated log. The `data` of a `normal` entry belongs to the state machine,
 * that of a `configuration` entry to Raft. An `empty` entry opens a leader's term.
 */
export type Entry = EntryId & {
  readonly kind: "normal" | "configuration" | "empty";
  readonly data: Uint8Array;
};

/** State that must survive a crash besides the entries (paper figure 2, plus the commit index). */
export type HardState = {
  readonly term: number;
  readonly vote: NodeId | undefined;
  readonly commitIndex: number;
};

/**
 * Raft membership. While `votersOutgoing` is not empty, the configuration is joint and every
 * decision needs a majority of both sets (dissertation §4.3).
 */
export type Configuration = {
  readonly voters: readonly NodeId[];
  readonly votersOutgoing: readonly NodeId[];
  /** Members that receive the log but neither vote nor count towards a quorum. */
  readonly learners: readonly NodeId[];
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly NodeId[];
};

export type SnapshotMeta = EntryId & { readonly configuration: Configuration };

export type EntryRange = { readonly from: number; readonly to: number; readonly maxBytes: number };

export type SaveBatch = { readonly hardState?: HardState; readonly entries: readonly Entry[] };

/** Synchronous read access to the durable part of the log. */
export interface LogReader {
  /** Index of the oldest retained entry, or `lastIndex() + 1` if there is none. */
  firstIndex(): number;
  /** 0 if the log is empty and has no snapshot. */
  lastIndex(): number;
  /** Term of an entry or of the snapshot's index. Undefined if compacted or absent. */
  term(index: number): number | undefined;
  /** Returns entries `from` to `to` inclusive, up to `maxBytes` but at least one. */
  entries(range: EntryRange): readonly Entry[];
  /** Metadata of the newest snapshot, if any. */
  snapshotMeta(): SnapshotMeta | undefined;
}

/**
 * Raft's durable storage. Saves run one at a time, in order. A failed write is fatal to the process
 * and must not be retried, because it leaves the disk's contents unknown.
 */
export interface LogStorage extends LogReader, AsyncDisposable {
  /** The last saved hard state. Initially term 0 and no vote. */
  hardState(): HardState;
  /**
   * Resolves once the whole batch is durable. Entries must be consecutive. An entry at an existing
   * index replaces that entry and everything after it.
   */
  save(batch: SaveBatch): Promise<void>;
  /**
   * Durably stores a snapshot of the state machine at `meta.index`. If the log lacks that entry, as
   * with a snapshot from the leader, the log is emptied and continues after it.
   */
  saveSnapshot(meta: SnapshotMeta, data: Uint8Array): Promise<void>;
  /** Reads and verifies the newest snapshot. */
  loadSnapshot(): Promise<{ readonly meta: SnapshotMeta; readonly data: Uint8Array } | undefined>;
  /** Allows entries up to `index` to be dropped, but none above the newest snapshot. */
  compact(index: number): Promise<void>;
}
