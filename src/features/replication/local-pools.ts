// What the replicator offers to the other features of its node.

import type { Abortable } from "../../lib/index.ts";
import type { Snapshot } from "./pool.ts";

export type VolumeAccess =
  | { readonly kind: "ready"; readonly path: string }
  /** `lost`: this node is the primary, but its pool is gone, broken or lacks the current data. */
  | { readonly kind: "waiting" | "lost"; readonly message: string };

/** The snapshot is not deleted until this is disposed. */
export interface PinnedSnapshot extends Disposable {
  readonly snapshot: Snapshot;
  pathOf(volume: string): string;
}

/** A pool on this node that no group uses. It may have the only copy of its volumes. */
export type OrphanedPool = {
  readonly group: string;
  readonly volumes: readonly string[];
  readonly sizeBytes: number;
  readonly newestAtMs: number | undefined;
};

/**
 * Groups are addressed by id, and snapshots by `snapshotName`. Refusals are `CodedError`s with the
 * code `not_found` or `conflict`.
 */
export interface LocalPools {
  /** The start gate: the writable directory of a pooled volume, or why nothing may write it here. */
  accessVolume(volume: string, options: Abortable): Promise<VolumeAccess>;
  /** Why the data of a group whose primary is this node is lost. Undefined unless that is certain. */
  findDamage(group: string, options: Abortable): Promise<string | undefined>;
  /** The writable data of a pool, whatever this node's role. Undefined if it is absent or broken. */
  findLive(
    group: string,
    options: Abortable,
  ): Promise<{ readonly epoch: number; pathOf(volume: string): string } | undefined>;
  /** Grows a pool so that this much more fits. */
  reserve(group: string, bytes: number, options: Abortable): Promise<void>;
  /** Oldest first. Empty if this node has no pool for the group. */
  listSnapshots(group: string, options: Abortable): Promise<readonly Snapshot[]>;
  /** On the primary: takes a snapshot that retention spares, on the standbys too. */
  takeSnapshot(group: string, options: Abortable): Promise<Snapshot>;
  /** Drops a snapshot's hold, and deletes it unless replication or a pin still needs it. */
  deleteSnapshot(group: string, name: string, options: Abortable): Promise<void>;
  /** Pins the named snapshot or, on the primary, one of the present data. */
  pinSnapshot(group: string, name: string | undefined, options: Abortable): Promise<PinnedSnapshot>;
  listOrphans(options: Abortable): Promise<readonly OrphanedPool[]>;
  removeOrphan(group: string, options: Abortable): Promise<void>;
}
