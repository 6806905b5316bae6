// Raft leader election, with pre-vote and leader leases.

import type { NodeId } from "../lib/index.ts";
import { randomBelow } from "../lib/index.ts";
import { appendAsLeader } from "./commit.ts";
import { allMembers, allVoters, isVoter } from "./configuration.ts";
import { maxLogNumber } from "./log-storage.ts";
import type { PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from "./message.ts";
import { Progress } from "./progress.ts";
import { voteResult } from "./quorum.ts";
import {
  becomeFollower,
  enterTerm,
  quorumSets,
  type RaftState,
  restartElectionTimer,
  send,
  sendAfterPersist,
} from "./raft-state.ts";
import { type Candidate, type Leader, leaderOf } from "./role.ts";

/**
 * Whether this node may become leader: it is a voter, or its removal is not yet committed. Without
 * the second case an election could be impossible, because the removed nodes hold the longest logs
 * and the others lack the entry that removes them (dissertation §4.2.2).
 */
export function mayCampaign({ configurations, log, self, term }: RaftState): boolean {
  // The log format cannot store a higher term.
  if (term >= maxLogNumber) return false;
  const { current, currentIndex } = configurations;
  if (isVoter(current, self)) return true;
  const isRemovalPending = currentIndex > log.commitIndex;
  return isRemovalPending && isVoter(configurations.at(currentIndex - 1), self);
}

/** Much shorter than an election timeout, so that no candidate can delay the others for long. */
const deferralTicks = 1;

/**
 * Requests pre-votes (dissertation §9.6). The term is unchanged, so a node that cannot win causes
 * no disruption. The known leader is forgotten, or two such nodes would reject each other forever.
 */
export function preCampaign(state: RaftState): void {
  const candidate: Candidate = { kind: "pre_candidate", votes: new Map([[state.self, true]]) };
  state.role = candidate;
  restartElectionTimer(state);
  for (const to of allVoters(state.configurations.current)) {
    if (to !== state.self) requestPreVote(state, to);
  }
  concludeElection(state, candidate);
}

function requestPreVote(state: RaftState, to: NodeId): void {
  const { term, log } = state;
  send(state, to, { kind: "pre_vote_request", term: term + 1, lastEntry: log.lastEntry });
}

/**
 * Shortens the election timeout after the connection to the leader broke, as it does when its
 * process exits. Forgetting the leader releases only this node's lease, so an election still needs
 * a quorum that lost it. The delay leaves time for one heartbeat over a new connection.
 */
export function suspectLeader(state: RaftState): void {
  const { random, timing } = state;
  const { electionTicks, heartbeatTicks } = timing;
  becomeFollower(state, { term: state.term, leader: undefined });
  const spreadTicks = Math.max(1, Math.floor(electionTicks / 4));
  const soonTicks = heartbeatTicks + 1 + randomBelow(random, spreadTicks);
  state.electionTimeoutTicks = Math.min(soonTicks, state.electionTimeoutTicks);
}

/** Starts an election in a new term (paper §5.2). */
export function campaign(state: RaftState, { isTransfer }: { readonly isTransfer: boolean }): void {
  enterTerm(state, state.term + 1);
  state.vote = state.self;
  state.role = { kind: "candidate", votes: new Map() };
  restartElectionTimer(state);
  const { self, term } = state;
  const { lastEntry } = state.log;
  for (const to of allVoters(state.configurations.current)) {
    if (to === self) continue;
    // Persist first. A candidacy lost in a crash could be repeated with a shorter log and count the
    // votes granted for the longer one.
    sendAfterPersist(state, to, { kind: "vote_request", term, lastEntry, isTransfer });
  }
  sendAfterPersist(state, self, { kind: "vote_response", term, isGranted: true });
}

/**
 * Whether the leader was seen recently, so that vote requests are ignored (dissertation §4.2.3).
 */
export function isLeaseHeld(state: RaftState): boolean {
  const { role, electionElapsedTicks, timing } = state;
  // Check-quorum deposes a leader that has lost its quorum.
  if (role.kind === "leader") return true;
  const isFollowing = role.kind === "follower" && role.leader !== undefined;
  return isFollowing && electionElapsedTicks < timing.electionTicks;
}

/**
 * Breaks the tie between simultaneous pre-candidates, which would otherwise both succeed and split
 * the vote. The higher id rejects the other, but only during its first tick, because it may be
 * unable to win itself.
 */
function winsTieBreak(state: RaftState, from: NodeId, request: PreVoteRequest): boolean {
  const { role, electionElapsedTicks, log, self } = state;
  const { lastEntry, term } = request;
  if (term !== state.term + 1) return false;
  const isSameLog =
    lastEntry.index === log.lastEntry.index && lastEntry.term === log.lastEntry.term;
  return role.kind === "pre_candidate" && electionElapsedTicks === 0 && isSameLog && self > from;
}

/** Delays this node's campaign after it grants a pre-vote, so that the election can finish. */
function deferCampaign(state: RaftState): void {
  const soonestTicks = state.electionElapsedTicks + 1 + deferralTicks;
  state.electionTimeoutTicks = Math.max(state.electionTimeoutTicks, soonestTicks);
}

export function handlePreVoteRequest(
  state: RaftState,
  from: NodeId,
  request: PreVoteRequest,
): void {
  const isUpToDate = state.rules.isUpToDate({
    candidate: request.lastEntry,
    own: state.log.lastEntry,
  });
  const isRival = winsTieBreak(state, from, request);
  const isGranted = request.term > state.term && isUpToDate && !isRival;
  if (isGranted) deferCampaign(state);
  const term = isGranted ? request.term : state.term;
  // Always respond: a rejection lets a node with an older term catch up.
  send(state, from, { kind: "pre_vote_response", term, isGranted });
  // The rival may have ignored this node's request while it still held the leader's lease.
  if (isRival) requestPreVote(state, from);
}

/** Handles a vote request for the current term. A node that is not yet a voter also responds. */
export function handleVoteRequest(state: RaftState, from: NodeId, request: VoteRequest): void {
  const { rules, term, vote } = state;
  const isFree = rules.isVoteFree({
    vote,
    candidate: from,
    leader: leaderOf(state.role, state.self),
  });
  const isUpToDate = rules.isUpToDate({ candidate: request.lastEntry, own: state.log.lastEntry });
  const isGranted = isFree && isUpToDate && request.term === term;
  if (isGranted) {
    state.vote = from;
    state.electionElapsedTicks = 0;
  }
  sendAfterPersist(state, from, { kind: "vote_response", term, isGranted });
}

/** Counts a response to this node's campaign or pre-campaign. */
export function countVote(
  state: RaftState,
  from: NodeId,
  { kind, term, isGranted }: PreVoteResponse | VoteResponse,
): void {
  const { role } = state;
  if (role.kind === "follower" || role.kind === "leader") return;
  const isPreVote = kind === "pre_vote_response";
  if (isPreVote !== (role.kind === "pre_candidate")) return;
  const isCurrentElection = isPreVote && isGranted ? term === state.term + 1 : term === state.term;
  if (!isCurrentElection) return;
  if (!role.votes.has(from)) role.votes.set(from, isGranted);
  concludeElection(state, role);
}

function concludeElection(state: RaftState, candidate: Candidate): void {
  const result = voteResult(quorumSets(state), candidate.votes);
  if (result === "lost") becomeFollower(state, { term: state.term, leader: undefined });
  if (result !== "won") return;
  if (candidate.kind === "pre_candidate") campaign(state, { isTransfer: false });
  else becomeLeader(state);
}

/** Opens the term with an empty entry: committing it commits everything before (paper §8). */
function becomeLeader(state: RaftState): void {
  const nextIndex = state.log.lastIndex + 1;
  const nodes = new Set([...allMembers(state.configurations.current), state.self]);
  const leader: Leader = {
    kind: "leader",
    members: new Map([...nodes].map((node) => [node, new Progress(nextIndex)])),
    uncommitted: [],
    reads: [],
    lastReadContext: 0,
    isAnnouncementDue: false,
    transfer: undefined,
  };
  state.role = leader;
  restartElectionTimer(state);
  appendAsLeader(state, leader, [{ kind: "empty", data: new Uint8Array() }]);
}
