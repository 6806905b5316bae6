import type { NodeId } from "../lib/index.ts";
import type { Entry, HardState } from "./log-storage.ts";
import type { Outgoing } from "./message.ts";
import type { Snapshot } from "./raft-log.ts";

/**
 * A batch of work that the Raft core returns to its caller. `send` may happen at any time. Write
 * `persist`, then send `sendAfterPersist`, then call `markPersisted()`. Apply `apply` in order,
 * then call `markApplied()`.
 */
export type Ready = {
  /** At most one write is in flight: the next follows only after `markPersisted()`. */
  readonly persist: Persist | undefined;
  readonly send: readonly Outgoing[];
  /** Acknowledgements and votes, which a crash could invalidate if sent before the write. */
  readonly sendAfterPersist: readonly Outgoing[];
  /** Members that need the newest durable snapshot, and the term to send it in. */
  readonly sendSnapshots: readonly { readonly to: NodeId; readonly term: number }[];
  /** Entries that are committed and locally durable. */
  readonly apply: readonly Entry[];
  /** Reads that may be served once `index` is applied. */
  readonly reads: readonly ConfirmedRead[];
};

/** One group commit: the snapshot first, then hard state and entries together. */
export type Persist = {
  /** A received snapshot. Once it is durable, the state machine is restored from it. */
  readonly snapshot: Snapshot | undefined;
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
};

export type ConfirmedRead = { readonly context: number; readonly index: number };
