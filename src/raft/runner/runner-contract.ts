// The public interface, options and status of a running Raft node.

import type { Abortable, Clock, Logger, NodeId, Random, ReadableCell } from "../../lib/index.ts";
import { isSameSet, type TargetConfiguration } from "../configuration.ts";
import type { FeedLimits } from "../followers/feed-server.ts";
import type { EntryId, LogStorage } from "../log-storage.ts";
import type { MemberProgress } from "../raft.ts";
import type { RaftTiming } from "../timing.ts";
import type { RaftStateMachine, RaftTransport } from "../transport.ts";

/** A snapshot is taken after this many entries or bytes since the last one. */
export type SnapshotPolicy = {
  readonly everyEntries: number;
  readonly everyBytes: number;
  /** Also after this much time spent applying entries, which a restart would spend again. */
  readonly everyApplyMs?: number;
  /** Entries kept before a snapshot, so that a slightly lagging member needs no snapshot. */
  readonly retainedEntries: number;
  /**
   * While a member fetches an older snapshot, the entries after it are kept for at most this many
   * further snapshots. Defaults to 8.
   */
  readonly maxDeferredCompactions?: number;
};

export type RaftRunnerOptions = {
  readonly self: NodeId;
  /** The caller closes it after the runner. */
  readonly storage: LogStorage;
  readonly stateMachine: RaftStateMachine;
  readonly transport: RaftTransport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly timing: RaftTiming;
  /** If the storage is empty, starts a new cluster with this node as its only voter. */
  readonly bootstrap?: boolean;
  /**
   * Called when a disk error or violated invariant has stopped the log. The process should exit.
   */
  readonly onFatal: (error: unknown) => void;
  readonly proposalTimeoutMs?: number;
  readonly snapshots?: SnapshotPolicy;
  /** Additional replication sources. A new node's log lists no members yet. */
  readonly extraSources?: () => readonly NodeId[];
  /** The highest index that any node reports. A source that stays behind it is dropped. */
  readonly knownHead?: ReadableCell<number>;
  readonly feedLimits?: FeedLimits;
  /** Runs a function in the next turn of the event loop, so that one turn's work is one batch. */
  readonly nextTurn?: (run: () => void) => void;
};

/** The status of the local Raft node. */
export type RaftStatus = {
  readonly leader: NodeId | undefined;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly voters: readonly NodeId[];
  /** The old voters during a joint configuration. A majority of them is also required. */
  readonly votersOutgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Whether this node saw a leader within the election timeout, or leads with a quorum. */
  readonly hasQuorum: boolean;
  /** The replication source of a log follower. The key is frozen by the status API. */
  readonly feeder: NodeId | undefined;
  /** Whether the last membership change has finished. */
  readonly isSettled: boolean;
  /** The slowest write of the last minute, if it took over a third of the election timeout. */
  readonly slowWriteMs: number | undefined;
};

export type ProposeOptions = {
  readonly signal: AbortSignal;
  /**
   * Idempotency key of at most 64 bytes. A proposal repeated with the same id is applied once, even
   * across a restart. The id is remembered for the next 8,192 proposals.
   */
  readonly id?: string;
};

/** A running Raft node. */
export interface RaftRunner extends AsyncDisposable {
  readonly status: ReadableCell<RaftStatus>;
  /**
   * Replicates `data` and resolves to its index once this node has applied it. Works on every node.
   * It is applied at most once, even if it had to be resent.
   * @throws RaftError `no_quorum`, `too_large`, `overloaded`, `storage_failed`, `stopped`.
   */
  propose(data: Uint8Array, options: ProposeOptions): Promise<number>;
  /**
   * Resolves to an index that covers everything committed before the call, once this node has
   * applied it. A subsequent read is linearizable. @throws RaftError `no_quorum`.
   */
  barrier(options: Abortable): Promise<number>;
  /**
   * Changes the membership and resolves when the change has finished. Leader only.
   * @throws RaftError `not_leader`, `configuration_pending`, `invalid_configuration`,
   * `leadership_lost` (the next leader may still finish the change).
   */
  changeConfiguration(target: TargetConfiguration, options: Abortable): Promise<void>;
  /** Fetches the last entry id of other nodes' logs. Nodes that do not respond are omitted. */
  positions(nodes: readonly NodeId[], options: Abortable): Promise<ReadonlyMap<NodeId, EntryId>>;
  /** Returns the id of the last local entry. */
  position(): EntryId;
  /**
   * Forces this node to be the only voter; see {@link Raft.recover}. Resolves to the index of
   * `data` once it is applied here. @throws RaftError `has_quorum`
   */
  recover(
    request: { readonly learners: readonly NodeId[]; readonly data: Uint8Array },
    options: Abortable,
  ): Promise<number>;
  /**
   * On the leader, sends the commit index immediately. By default it is delayed by a few
   * milliseconds, which saves a message if another entry follows.
   */
  announce(): void;
  /**
   * Resolves once the durable commit index covers everything applied so far. Otherwise a restarted
   * node might not recognize the effects of its own actions. @throws RaftError `stopped`.
   */
  saveApplied(): Promise<void>;
  /** Returns the monotonic time of the last message from the member. */
  lastContactMs(node: NodeId): number | undefined;
  /** Returns each member's replication progress, or undefined on a non-leader. */
  progress(): readonly MemberProgress[] | undefined;
  /**
   * Transfers leadership to the most advanced voter. Resolves to the new leader, or undefined if
   * none took over in time. @throws RaftError `not_leader`.
   */
  transferLeadership(options: Abortable): Promise<NodeId | undefined>;
  /** Starts an election as if the leader had transferred to this voter. It may be lost. */
  campaign(): void;
}

export function isSameRaftStatus(left: RaftStatus, right: RaftStatus): boolean {
  return (
    left.leader === right.leader &&
    left.feeder === right.feeder &&
    left.term === right.term &&
    left.commitIndex === right.commitIndex &&
    left.appliedIndex === right.appliedIndex &&
    left.isSettled === right.isSettled &&
    left.slowWriteMs === right.slowWriteMs &&
    isSameSet(left.voters, right.voters) &&
    isSameSet(left.votersOutgoing, right.votersOutgoing) &&
    isSameSet(left.learners, right.learners)
  );
}
