import type { NodeId } from "../lib/index.ts";
import type { Configuration, Entry, EntryId } from "./log-storage.ts";
import type { QuorumSets } from "./quorum.ts";

/**
 * The decisions that Raft's safety depends on, as pure functions with their section of the paper.
 * They form a replaceable object only so that the simulator can swap in a broken rule and verify
 * that it detects the bug. Production code uses {@link paperRules}.
 */
export type RaftSafetyRules = {
  /** §5.4.1: a leader with an older log would overwrite committed entries. */
  isUpToDate(logs: { readonly candidate: EntryId; readonly own: EntryId }): boolean;
  /** §5.2: one vote per term, first come, first served. */
  isVoteFree(votes: {
    readonly vote: NodeId | undefined;
    readonly candidate: NodeId;
    readonly leader: NodeId | undefined;
  }): boolean;
  /** §5.4.2: only entries of the leader's own term are committed by counting (figure 8). */
  mayCommit(terms: { readonly entryTerm: number | undefined; readonly term: number }): boolean;
  /** §5.3: a follower knows the commit index only as far as the logs were compared. */
  followerCommitIndex(indexes: {
    readonly leaderCommitIndex: number;
    readonly lastNewIndex: number;
    readonly lastIndex: number;
  }): number;
  /**
   * §5.3: an acknowledgement covers only the entries that were compared. Later entries may be
   * missing from the leader's log or conflict with it.
   */
  acknowledgedIndex(indexes: {
    readonly comparedIndex: number;
    readonly lastIndex: number;
    /** Whether the append starts below the local commit index, so it is stale or a duplicate. */
    readonly isLate: boolean;
  }): number;
  /** §5.3: beyond its match a follower's log may still differ from the committed one. */
  heartbeatCommitIndex(indexes: {
    readonly matchIndex: number;
    readonly commitIndex: number;
  }): number;
  /** §5.3: only a real conflict truncates; a late append must not undo newer ones. */
  newEntries(
    entries: readonly Entry[],
    termAt: (index: number) => number | undefined,
  ): readonly Entry[];
  /** §10.2.1 of the dissertation: a leader counts itself only after its own write. */
  selfMatchIndex(log: { readonly stableIndex: number; readonly lastIndex: number }): number;
  /** §4.3 of the dissertation: joint decisions need both majorities. */
  quorumSets(configuration: Configuration): QuorumSets;
  /** §4.3: the joint configuration may end, or another change begin, once this one is committed. */
  isConfigurationCommitted(indexes: {
    readonly configurationIndex: number;
    readonly commitIndex: number;
  }): boolean;
  /**
   * Ongaro's 2015 correction: a single-voter change started before the leader commits in its term
   * may have a quorum disjoint from that of an earlier leader's change. Joint configurations always
   * overlap in the old half, so here the rule is defence in depth.
   */
  mayChangeMembers(terms: {
    readonly committedTerm: number | undefined;
    readonly term: number;
  }): boolean;
  /** §6.4: before its first commit a new leader does not know what is committed. */
  mayStartRead(terms: {
    readonly committedTerm: number | undefined;
    readonly term: number;
  }): boolean;
  /** §6.4: a read is served only if a quorum confirmed the leader after the read started. */
  mayServeRead(contexts: { readonly context: number; readonly confirmed: number }): boolean;
};

export const paperRules: RaftSafetyRules = {
  isUpToDate: ({ candidate, own }) =>
    candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index),
  isVoteFree: ({ vote, candidate, leader }) =>
    vote === candidate || (vote === undefined && leader === undefined),
  mayCommit: ({ entryTerm, term }) => entryTerm === term,
  followerCommitIndex: ({ leaderCommitIndex, lastNewIndex }) =>
    Math.min(leaderCommitIndex, lastNewIndex),
  acknowledgedIndex: ({ comparedIndex }) => comparedIndex,
  heartbeatCommitIndex: ({ matchIndex, commitIndex }) => Math.min(matchIndex, commitIndex),
  newEntries: (entries, termAt) => {
    const firstNew = entries.findIndex(({ index, term }) => termAt(index) !== term);
    return firstNew === -1 ? [] : entries.slice(firstNew);
  },
  selfMatchIndex: ({ stableIndex }) => stableIndex,
  quorumSets: ({ voters, votersOutgoing }) =>
    votersOutgoing.length === 0 ? [voters] : [voters, votersOutgoing],
  isConfigurationCommitted: ({ configurationIndex, commitIndex }) =>
    configurationIndex <= commitIndex,
  mayChangeMembers: ({ committedTerm, term }) => committedTerm === term,
  mayStartRead: ({ committedTerm, term }) => committedTerm === term,
  mayServeRead: ({ context, confirmed }) => context <= confirmed,
};
