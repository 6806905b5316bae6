// The mutable state of one Raft node, and the transitions that all parts of the protocol share.

import type { NodeId, Random } from "../lib/index.ts";
import { randomBelow } from "../lib/index.ts";
import type { ConfigurationHistory } from "./configuration.ts";
import { maxLogNumber } from "./log-storage.ts";
import type { Message, Outgoing } from "./message.ts";
import type { QuorumSets } from "./quorum.ts";
import type { RaftLog } from "./raft-log.ts";
import type { ConfirmedRead } from "./ready.ts";
import type { Role } from "./role.ts";
import type { RaftSafetyRules } from "./safety-rules.ts";
import type { RaftLimits, RaftTiming } from "./timing.ts";

/**
 * When the leader sends a new commit index that no pending message would carry.
 *
 * - `at_once`: in an empty append, at the cost of one round trip per member.
 * - `on_request`: immediately only to members with a waiting client. The others receive it with the
 *   next message, or when `announceCommit()` is called.
 */
export type CommitAnnouncement = "at_once" | "on_request";

/**
 * The state of one Raft node. `Raft` owns it, and only the protocol modules in this folder read or
 * change it.
 */
export type RaftState = {
  readonly self: NodeId;
  readonly log: RaftLog;
  readonly configurations: ConfigurationHistory;
  readonly rules: RaftSafetyRules;
  readonly random: Random;
  readonly timing: RaftTiming;
  readonly limits: RaftLimits;
  readonly announcement: CommitAnnouncement;
  term: number;
  vote: NodeId | undefined;
  role: Role;
  electionElapsedTicks: number;
  electionTimeoutTicks: number;
  heartbeatElapsedTicks: number;
  readonly outbox: RaftOutbox;
};

/** Output queued for the next `takeReady()`. */
export type RaftOutbox = {
  send: Outgoing[];
  /** May hold this node's vote for itself, which is delivered once the write is durable. */
  sendAfterPersist: Outgoing[];
  sendSnapshots: { readonly to: NodeId; readonly term: number }[];
  reads: ConfirmedRead[];
};

export function emptyOutbox(): RaftOutbox {
  return { send: [], sendAfterPersist: [], sendSnapshots: [], reads: [] };
}

/** Queues a message that makes no promise about durable state. */
export function send(state: RaftState, to: NodeId, message: Message): void {
  state.outbox.send.push({ to, message });
}

/** Queues a message whose promise must survive a crash, such as a vote or acknowledgement. */
export function sendAfterPersist(state: RaftState, to: NodeId, message: Message): void {
  state.outbox.sendAfterPersist.push({ to, message });
}

export function becomeFollower(
  state: RaftState,
  { term, leader }: { readonly term: number; readonly leader: NodeId | undefined },
): void {
  enterTerm(state, term);
  state.role = { kind: "follower", leader };
  restartElectionTimer(state);
}

/**
 * An election raises the term by one, pre-vote stops a lone node from raising it, and a recovery
 * raises it by at most 2^20. This limit covers a century of one election per second, or four
 * thousand recoveries, so a larger jump means that the sender is faulty.
 */
const maxTermJump = 2 ** 32;

/** Whether a term is plausible. A node without history accepts any term that it can store. */
export function isTermPlausible(state: RaftState, term: number): boolean {
  return term <= maxLogNumber && (state.term === 0 || term - state.term <= maxTermJump);
}

/**
 * Enters a new term and clears the vote. Drops queued acknowledgements to the old leader, because
 * their entries may be replaced before they are written.
 */
export function enterTerm(state: RaftState, term: number): void {
  if (term === state.term) return;
  state.term = term;
  state.vote = undefined;
  const { outbox } = state;
  outbox.sendAfterPersist = outbox.sendAfterPersist.filter(
    ({ message }) => message.kind !== "append_accepted",
  );
}

/** Randomizes the timeout on every restart, so that split votes do not repeat (paper §5.2). */
export function restartElectionTimer(state: RaftState): void {
  const { electionTicks } = state.timing;
  state.electionElapsedTicks = 0;
  state.heartbeatElapsedTicks = 0;
  state.electionTimeoutTicks = electionTicks + randomBelow(state.random, electionTicks);
}

export function quorumSets(state: RaftState): QuorumSets {
  return state.rules.quorumSets(state.configurations.current);
}
