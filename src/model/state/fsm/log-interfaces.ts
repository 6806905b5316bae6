// The interfaces between the cluster state and the Raft log, so that neither imports the other.

import type { NodeId } from "../../../lib/index.ts";

export type SubmitOptions = { readonly signal: AbortSignal; readonly id?: string };

/** A replicated log that accepts commands. The Raft runner implements it. */
export interface CommandLog {
  /**
   * Replicates `data` and resolves with its index once this node has applied it. Followers forward
   * to the leader. An entry is applied at most once, even if it is proposed repeatedly with the
   * same `id`.
   * @throws CodedError `no_quorum` if there is no leader or it cannot commit in time.
   */
  propose(data: Uint8Array, options: SubmitOptions): Promise<number>;
}

/** The consumer of committed entries. All methods are synchronous, since the state is in memory. */
export interface StateMachine {
  /** Called in order, exactly once per index. Must not throw for bad input. */
  apply(entry: { readonly index: number; readonly term?: number; readonly data: Uint8Array }): void;
  snapshot(): Uint8Array;
  restore(snapshot: Uint8Array, index: number): void;
}

/** This node's view of the Raft log. */
export type LogStatus = {
  readonly leader: NodeId | undefined;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Whether this node is a working leader or has had recent contact with one. */
  readonly hasQuorum: boolean;
  /** The replication source of a node that is neither voter nor learner. */
  readonly feeder?: NodeId | undefined;
};
