// The part of the Raft core for log followers: reads and accepts committed entries without
// involving the leader.

import type { NodeId } from "../../lib/index.ts";
import { allMembers } from "../configuration.ts";
import { mayCampaign } from "../election.ts";
import type { Entry, EntryId, SnapshotMeta } from "../log-storage.ts";
import { becomeFollower, isTermPlausible, type RaftState } from "../raft-state.ts";

/** A second-hand report of the leader, and the time since its last contact. */
export type LeaderHint = { readonly node: NodeId; readonly ageTicks: number };

/** The source's view of the term and leader, sent with every batch. */
export type FeedHeader = { readonly term: number; readonly leader: LeaderHint | undefined };

/** Committed entries directly after `previous`, from a node that need not be the leader. */
export type CommittedBatch = FeedHeader & {
  readonly previous: EntryId;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
};

/**
 * - `accepted`: the log now holds all of it.
 * - `refused`: this node is leader or candidate, or the term is implausible.
 * - `gap`: the batch starts beyond the local commit index.
 * - `diverged`: two different entries are committed at the same index.
 */
export type AcceptResult = "accepted" | "refused" | "gap" | "diverged";

export type CommittedRead =
  | { readonly kind: "entries"; readonly entries: readonly Entry[] }
  | { readonly kind: "compacted" | "behind" | "diverged" };

/** Whether this node is a voter or learner in its active configuration. */
export function isMember({ configurations, self }: RaftState): boolean {
  return allMembers(configurations.current).includes(self);
}

/**
 * Accepts committed entries from any node. This is safe even for a voter: a conflicting entry can
 * never commit, so a conflicting tail is replaced. Only locally committed entries must match.
 */
export function acceptCommitted(state: RaftState, batch: CommittedBatch): AcceptResult {
  const { log, rules } = state;
  const { previous, entries } = batch;
  if (state.role.kind === "leader" || state.role.kind === "candidate") return "refused";
  if (previous.index > log.commitIndex) return "gap";
  const settled = [previous, ...entries].filter(({ index }) => index <= log.commitIndex);
  if (settled.some((id) => log.conflictsWith(id))) return "diverged";
  if (!isTermPlausible(state, batch.term)) return "refused";
  adoptTerm(state, batch.term);
  const unseen = entries.slice(settled.length - 1);
  const fresh = rules.newEntries(unseen, (index) => log.term(index));
  if (fresh.length > 0) {
    // A running pre-campaign advertised a different last entry.
    if (state.role.kind !== "follower")
      becomeFollower(state, { term: state.term, leader: undefined });
    log.append(fresh);
    state.configurations.append(fresh);
  }
  const lastIndex = entries.at(-1)?.index ?? previous.index;
  log.commitTo(Math.min(batch.commitIndex, lastIndex));
  applyLeaderHint(state, batch.leader);
  return "accepted";
}

/** Accepts a snapshot at a committed index from any node. */
export function acceptSnapshot(
  state: RaftState,
  snapshot: { readonly term: number; readonly meta: SnapshotMeta; readonly data: Uint8Array },
): AcceptResult {
  const { log } = state;
  const { meta, data, term } = snapshot;
  if (state.role.kind === "leader" || state.role.kind === "candidate") return "refused";
  if (meta.index <= log.commitIndex) return "accepted";
  if (!isTermPlausible(state, term)) return "refused";
  adoptTerm(state, term);
  if (log.matches(meta)) {
    log.commitTo(meta.index);
    return "accepted";
  }
  if (state.role.kind !== "follower")
    becomeFollower(state, { term: state.term, leader: undefined });
  log.restore({ meta, data });
  state.configurations.reset(meta);
  return "accepted";
}

/** Reads the committed entries that follow another node's last committed entry. */
export function readCommitted(
  { log }: RaftState,
  { after, maxBytes }: { readonly after: EntryId; readonly maxBytes: number },
): CommittedRead {
  const { commitIndex } = log;
  if (after.index > commitIndex) return { kind: "behind" };
  const term = log.term(after.index);
  if (term === undefined || after.index + 1 < log.firstIndex) return { kind: "compacted" };
  if (term !== after.term) return { kind: "diverged" };
  if (after.index === commitIndex) return { kind: "entries", entries: [] };
  return {
    kind: "entries",
    entries: log.entries({ from: after.index + 1, to: commitIndex, maxBytes }),
  };
}

/** Returns the known leader and the time since its last contact, direct or relayed. */
export function leaderHint(state: RaftState): LeaderHint | undefined {
  const { role, self, electionElapsedTicks } = state;
  if (role.kind === "leader") return { node: self, ageTicks: 0 };
  if (role.kind !== "follower" || role.leader === undefined) return undefined;
  return { node: role.leader, ageTicks: electionElapsedTicks };
}

/**
 * Returns the ticks without contact after which the leader is forgotten. A log follower uses the
 * maximum election timeout, since it never campaigns and each hop can add a heartbeat of delay.
 */
export function leaderTimeoutTicks(state: RaftState): number {
  const isInvolved = isMember(state) || mayCampaign(state);
  return isInvolved ? state.electionTimeoutTicks : 2 * state.timing.electionTicks;
}

function adoptTerm(state: RaftState, term: number): void {
  if (term > state.term) becomeFollower(state, { term, leader: undefined });
}

/**
 * Adopts a leader hint, so that a log follower can forward proposals and reads. The age is kept, so
 * that followers cannot keep a dead leader alive by relaying hints to each other. A hint from an
 * older term is acceptable, because safety does not depend on it.
 */
function applyLeaderHint(state: RaftState, leader: LeaderHint | undefined): void {
  const { role, self, term } = state;
  if (leader === undefined || leader.node === self || isMember(state)) return;
  if (leader.ageTicks >= leaderTimeoutTicks(state)) return;
  const isSame = role.kind === "follower" && role.leader === leader.node;
  const knownTicks = isSame ? state.electionElapsedTicks : Number.POSITIVE_INFINITY;
  if (!isSame) becomeFollower(state, { term, leader: leader.node });
  state.electionElapsedTicks = Math.min(knownTicks, leader.ageTicks);
}
