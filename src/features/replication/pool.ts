// The interface to a node's pools. A pool has one group's writable data and its snapshots.

import { type Abortable, CodedError } from "../../lib/index.ts";
import type { SnapshotRef } from "../../model/state/replication/volume-group.ts";

export type Snapshot = SnapshotRef & {
  /** The same on all nodes, and different for every snapshot that was ever taken. */
  readonly uuid: string;
  readonly volumes: readonly string[];
  /** Retention spares it. `diverged`: it has writes that a failover or restore left out. */
  readonly hold?: "manual" | "diverged" | undefined;
};

/**
 * - `pool_broken`: it cannot be mounted, its file is gone, or the kernel has made it read-only.
 * - `pool_unavailable`: the host is not set up for it, which says nothing about its data.
 */
export class PoolError extends CodedError<"pool_broken" | "pool_unavailable"> {}

export type PoolUsage = { readonly sizeBytes: number; readonly usedBytes: number };

/**
 * Every change is atomic, and durable when its method resolves. A failed one leaves nothing visible.
 * The caller serializes changes, and deletes no snapshot that is being read. Errors carry a remedy.
 */
export interface Pool {
  /** Oldest first. */
  snapshots(): readonly Snapshot[];
  /** The epoch of the writable data, if there is any. */
  liveEpoch(): number | undefined;
  /** Whether the writable data may differ from the snapshot last taken of it, or its origin. */
  hasChanges(options: Abortable): Promise<boolean>;
  /** Snapshots the writable data, under its epoch and a sequence number that was never used. */
  snapshot(request: Pick<Snapshot, "atMs" | "hold">, options: Abortable): Promise<Snapshot>;
  setHold(snapshot: Snapshot, hold: Snapshot["hold"], options: Abortable): Promise<void>;
  deleteSnapshots(snapshots: readonly Snapshot[], options: Abortable): Promise<void>;
  /** Creates the writable data from a snapshot, or empty. There must be none. */
  createLive(epoch: number, origin: Snapshot | undefined, options: Abortable): Promise<void>;
  deleteLive(options: Abortable): Promise<void>;
  /** Replaces a volume in the writable data with a copy of a directory, or with an empty one. */
  putVolume(name: string, directory: string | undefined, options: Abortable): Promise<void>;
  deleteVolume(name: string, options: Abortable): Promise<void>;
  /** The directory of a volume in a snapshot, or else in the writable data. */
  pathOf(volume: string, snapshot?: Snapshot): string;
  /** Streams a snapshot, or its difference from a base that both nodes have. */
  send(
    snapshot: Snapshot,
    base: Snapshot | undefined,
    options: Abortable,
  ): AsyncIterable<Uint8Array>;
  /** Stores the output of `send`. Refuses a stream that is not exactly the announced snapshot. */
  receive(
    transfer: { readonly snapshot: Snapshot; readonly base: Snapshot | undefined },
    stream: AsyncIterable<Uint8Array>,
    options: Abortable,
  ): Promise<void>;
  /** Cheap, and allowed at any time, as is `grow`. */
  usage(options: Abortable): Promise<PoolUsage>;
  grow(sizeBytes: number, options: Abortable): Promise<void>;
  /** Verifies all checksums, unless that was done after `sinceMs`. Throws if data is damaged. */
  scrub(sinceMs: number, options: Abortable): Promise<void>;
}

/** The pools of a node, by group id. They stay mounted while the daemon restarts. */
export interface PoolStore {
  /** `unsupported` says what the host lacks, with the remedy. */
  probe(options: Abortable): Promise<{ readonly unsupported?: string; readonly freeBytes: number }>;
  /** The bytes that a directory would take in a pool. */
  measure(directory: string, options: Abortable): Promise<number>;
  list(options: Abortable): Promise<readonly string[]>;
  /** Mounts a pool if necessary. Undefined if it does not exist. Throws {@link PoolError}. */
  open(group: string, options: Abortable): Promise<Pool | undefined>;
  create(group: string, sizeBytes: number, options: Abortable): Promise<Pool>;
  remove(group: string, options: Abortable): Promise<void>;
}
