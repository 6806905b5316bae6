// The storage interface of a node in the Raft simulation.

import type { LogStorage, SaveBatch, SnapshotMeta } from "../../src/raft/log-storage.ts";
import type { RaftOptions } from "../../src/raft/raft.ts";
import type { Snapshot } from "../../src/raft/raft-log.ts";

export type OpenedLog = {
  readonly storage: RaftOptions["storage"];
  readonly snapshot: Snapshot | undefined;
};

/** One atomic storage operation. Tasks run in order. */
export type StoreTask =
  | { readonly kind: "save"; readonly batch: SaveBatch }
  | {
      readonly kind: "snapshot";
      readonly meta: SnapshotMeta;
      readonly data: Uint8Array;
      /** Entries up to this index are dropped. Undefined for a snapshot from another node. */
      readonly compactTo: number | undefined;
    };

/** One node's log storage in virtual time. */
export interface SimStore {
  /** Opens the log at process start. Saves `first` if the log is new. */
  open(first: SaveBatch | undefined, done: (log: OpenedLog) => void): void;
  /** `done` is never called if the process dies first. */
  write(tasks: readonly StoreTask[], done: () => void): void;
  loadSnapshot(done: (snapshot: Snapshot | undefined) => void): void;
  /** Simulates a crash. A write in progress may be complete, partial or lost. */
  crash(options: { readonly losesPower: boolean }): void;
}

/** Whether the storage has never been written to. */
export function isNew(storage: Pick<LogStorage, "lastIndex" | "hardState" | "snapshotMeta">) {
  const isEmpty = storage.lastIndex() === 0 && storage.snapshotMeta() === undefined;
  return isEmpty && storage.hardState().term === 0;
}

/** Whether a newer snapshot arrived while this local one was queued. */
export function isOutdated(
  storage: Pick<LogStorage, "snapshotMeta">,
  { meta, compactTo }: Extract<StoreTask, { readonly kind: "snapshot" }>,
): boolean {
  return compactTo !== undefined && (storage.snapshotMeta()?.index ?? 0) >= meta.index;
}
