// The Raft protocol core: a deterministic state machine driven by messages and ticks, without IO.

import type { NodeId, Random } from "../lib/index.ts";
import { assert, assertNever, randomBelow } from "../lib/index.ts";
import { advanceCommit, appendAsLeader, updateSelfProgress } from "./commit.ts";
import {
  allVoters,
  ConfigurationHistory,
  emptyConfiguration,
  encodeConfiguration,
  isJoint,
  nextConfiguration,
  simpleConfiguration,
  type TargetConfiguration,
  validateConfiguration,
} from "./configuration.ts";
import {
  campaign,
  countVote,
  handlePreVoteRequest,
  handleVoteRequest,
  isLeaseHeld,
  mayCampaign,
  preCampaign,
  suspectLeader,
} from "./election.ts";
import {
  type AcceptResult,
  acceptCommitted,
  acceptSnapshot,
  type CommittedBatch,
  type CommittedRead,
  isMember,
  type LeaderHint,
  leaderHint,
  leaderTimeoutTicks,
  readCommitted,
} from "./followers/following.ts";
import { mostAdvancedVoter, startTransfer, tickTransfer } from "./leadership-transfer.ts";
import {
  type Configuration,
  type Entry,
  type EntryId,
  type HardState,
  type LogReader,
  type LogStorage,
  maxLogNumber,
} from "./log-storage.ts";
import type { Message, Outgoing } from "./message.ts";
import type { Progress } from "./progress.ts";
import { hasQuorum } from "./quorum.ts";
import { RaftLog, type Snapshot } from "./raft-log.ts";
import {
  becomeFollower,
  type CommitAnnouncement,
  emptyOutbox,
  isTermPlausible,
  quorumSets,
  type RaftState,
  restartElectionTimer,
  send,
} from "./raft-state.ts";
import { startRead } from "./reads.ts";
import type { Persist, Ready } from "./ready.ts";
import {
  handleAppend,
  handleAppendAccepted,
  handleAppendRejected,
  handleHeartbeat,
  handleHeartbeatResponse,
  handleSnapshot,
} from "./replication.ts";
import { type Leader, leaderOf } from "./role.ts";
import { paperRules, type RaftSafetyRules } from "./safety-rules.ts";
import { announceCommit, broadcastHeartbeat } from "./sending.ts";
import { defaultRaftLimits, type RaftLimits, type RaftTiming } from "./timing.ts";

/** A forced recovery raises the term by a random number up to this. */
const maxRecoveryJump = 2 ** 20;
/** Election timeouts after which an unacknowledged snapshot is sent again. */
const snapshotElectionTimeouts = 4;

export type RaftOptions = {
  readonly self: NodeId;
  /** Read only. The caller performs the writes that `takeReady()` returns. */
  readonly storage: LogReader & Pick<LogStorage, "hardState">;
  readonly random: Random;
  readonly timing: RaftTiming;
  /** Index of the snapshot that the state machine was restored from. */
  readonly appliedIndex: number;
  readonly limits?: RaftLimits;
  readonly rules?: RaftSafetyRules;
  /** Defaults to `at_once`. */
  readonly announcement?: CommitAnnouncement;
};

export type ProposeResult =
  | { readonly kind: "appended"; readonly lastIndex: number; readonly term: number }
  | { readonly kind: "dropped"; readonly reason: "not_leader" | "transferring" | "overloaded" };

export type ProposeConfigurationResult =
  | { readonly kind: "appended"; readonly index: number }
  | { readonly kind: "unchanged" }
  | { readonly kind: "dropped"; readonly reason: "not_leader" | "pending" }
  | { readonly kind: "invalid"; readonly problem: string };

export type MemberProgress = {
  readonly node: NodeId;
  readonly matchIndex: number;
  /** Index of the next entry to send. */
  readonly nextIndex: number;
  readonly state: Progress["state"];
  /** Whether sending is paused until the member responds. */
  readonly isPaused: boolean;
  /** Whether it responded within the last election timeout. Always true for the leader. */
  readonly isActive: boolean;
};

/**
 * One Raft node. Messages and ticks go in, and {@link Raft.takeReady} returns what to write, send
 * and apply.
 *
 * Pre-vote and check-quorum are always on. A configuration takes effect when it is appended, even
 * before it commits, and is reverted if its entry is truncated.
 */
export class Raft {
  readonly #state: RaftState;
  #inFlight: { readonly persist: Persist; readonly toSelf: readonly Outgoing[] } | undefined;
  #durable: HardState;
  /** A new commit index alone does not trigger a write. It waits for the next write or tick. */
  #isCommitDue = false;

  constructor(options: RaftOptions) {
    const { self, storage, random, timing, appliedIndex, limits, rules, announcement } = options;
    const hardState = storage.hardState();
    const meta = storage.snapshotMeta();
    const log = new RaftLog(storage, { commitIndex: hardState.commitIndex, appliedIndex });
    const base = { index: meta?.index ?? 0, configuration: meta?.configuration };
    const configurations = new ConfigurationHistory({
      index: base.index,
      configuration: base.configuration ?? emptyConfiguration,
    });
    // A snapshot is written before the hard state of its term, and a crash may come between.
    const term = Math.max(hardState.term, log.lastEntry.term);
    this.#durable = hardState;
    this.#state = {
      self,
      log,
      configurations,
      rules: rules ?? paperRules,
      random,
      timing,
      limits: limits ?? defaultRaftLimits,
      announcement: announcement ?? "at_once",
      term,
      vote: term === hardState.term ? hardState.vote : undefined,
      role: { kind: "follower", leader: undefined },
      electionElapsedTicks: 0,
      electionTimeoutTicks: 0,
      heartbeatElapsedTicks: 0,
      outbox: emptyOutbox(),
    };
    restartElectionTimer(this.#state);
    this.#readConfigurations(base.index);
    // A sole voter can campaign immediately.
    const voters = allVoters(configurations.current);
    if (voters.length === 1 && voters[0] === self) this.#state.electionTimeoutTicks = 1;
  }

  get term(): number {
    return this.#state.term;
  }

  get vote(): NodeId | undefined {
    return this.#state.vote;
  }

  get role(): "follower" | "pre_candidate" | "candidate" | "leader" {
    return this.#state.role.kind;
  }

  /** The known leader. It is forgotten after an election timeout without contact. */
  get leader(): NodeId | undefined {
    return leaderOf(this.#state.role, this.#state.self);
  }

  /** The known leader and the time since its last contact, as passed on to log followers. */
  get leaderHint(): LeaderHint | undefined {
    return leaderHint(this.#state);
  }

  /** Whether this node is in the active configuration, so that the leader replicates to it. */
  get isMember(): boolean {
    return isMember(this.#state);
  }

  get commitIndex(): number {
    return this.#state.log.commitIndex;
  }

  get appliedIndex(): number {
    return this.#state.log.appliedIndex;
  }

  get lastIndex(): number {
    return this.#state.log.lastIndex;
  }

  /** The active configuration. */
  get configuration(): Configuration {
    return this.#state.configurations.current;
  }

  /** Whether the active configuration is committed and not joint. */
  get isConfigurationSettled(): boolean {
    const { configurations, log } = this.#state;
    return !isJoint(configurations.current) && configurations.currentIndex <= log.commitIndex;
  }

  /** Term of an entry; undefined when it is compacted or absent. */
  termAt(index: number): number | undefined {
    return this.#state.log.term(index);
  }

  /** Returns the configuration at an applied index, which a snapshot there must record. */
  configurationAt(index: number): Configuration {
    return this.#state.configurations.at(index);
  }

  /** Returns each member's replication progress, or undefined on a non-leader. */
  progress(): readonly MemberProgress[] | undefined {
    const { role, self, timing } = this.#state;
    if (role.kind !== "leader") return undefined;
    return [...role.members]
      .map(([node, { matchIndex, nextIndex, state, isPaused, ticksSinceContact }]) => ({
        node,
        matchIndex,
        nextIndex,
        state,
        isPaused,
        isActive: node === self || ticksSinceContact <= timing.electionTicks,
      }))
      .sort((left, right) => (left.node < right.node ? -1 : 1));
  }

  /** Returns the best target for a leadership transfer, or undefined on a non-leader. */
  mostAdvancedVoter(): NodeId | undefined {
    const { role } = this.#state;
    return role.kind === "leader" ? mostAdvancedVoter(this.#state, role) : undefined;
  }

  /** Advances logical time by one tick. */
  tick(): void {
    const state = this.#state;
    this.saveCommitIndex();
    state.electionElapsedTicks += 1;
    if (state.role.kind === "leader") {
      this.#tickLeader(state.role);
      return;
    }
    if (state.electionElapsedTicks < leaderTimeoutTicks(state)) return;
    if (mayCampaign(state)) preCampaign(state);
    else becomeFollower(state, { term: state.term, leader: undefined });
  }

  /** Ticks until the next one that has work to do. At least 1. */
  get ticksUntilDue(): number {
    const { role, log, timing, heartbeatElapsedTicks } = this.#state;
    if (log.commitIndex > this.#durable.commitIndex) return 1;
    if (role.kind !== "leader") {
      return Math.max(1, leaderTimeoutTicks(this.#state) - this.#state.electionElapsedTicks);
    }
    if (role.isAnnouncementDue || role.transfer !== undefined) return 1;
    // The leader may be about to step down, so process responses between single ticks.
    if (!this.#isQuorumActive(role, { forTicks: timing.heartbeatTicks })) return 1;
    return Math.max(1, timing.heartbeatTicks - heartbeatElapsedTicks);
  }

  /** Reports a broken connection. If the peer was the leader, an election starts early. */
  reportDisconnect(from: NodeId): void {
    const { role } = this.#state;
    if (role.kind === "follower" && role.leader === from) suspectLeader(this.#state);
  }

  /** Whether a message with this term would be handled. Implausibly high terms are ignored. */
  isTermPlausible(term: number): boolean {
    return isTermPlausible(this.#state, term);
  }

  /** Handles one message from a peer. Never blocks: all effects appear in the next `Ready`. */
  step(from: NodeId, message: Message): void {
    const state = this.#state;
    if (!isTermPlausible(state, message.term)) return;
    if (message.term > state.term && !this.#handleNewerTerm(from, message)) return;
    if (message.term < state.term) {
      this.#handleOlderTerm(from, message);
      return;
    }
    switch (message.kind) {
      case "pre_vote_request":
        handlePreVoteRequest(state, from, message);
        break;
      case "vote_request":
        handleVoteRequest(state, from, message);
        break;
      case "pre_vote_response":
      case "vote_response":
        countVote(state, from, message);
        break;
      case "append_request":
        this.#followLeader(from);
        handleAppend(state, from, message);
        break;
      case "heartbeat":
        this.#followLeader(from);
        handleHeartbeat(state, from, message);
        break;
      case "snapshot_request":
        this.#followLeader(from);
        handleSnapshot(state, from, message);
        break;
      case "append_accepted":
        if (state.role.kind === "leader") handleAppendAccepted(state, state.role, from, message);
        break;
      case "append_rejected":
        if (state.role.kind === "leader") handleAppendRejected(state, state.role, from, message);
        break;
      case "heartbeat_response":
        if (state.role.kind === "leader") handleHeartbeatResponse(state, state.role, from, message);
        break;
      case "timeout_now":
        this.campaignNow();
        break;
      default:
        assertNever(message);
    }
  }

  /** Accepts committed entries from any node. This is how log followers replicate. */
  acceptCommitted(batch: CommittedBatch): AcceptResult {
    return acceptCommitted(this.#state, batch);
  }

  /** Accepts a snapshot from any node, if it is ahead of this log. */
  acceptSnapshot(snapshot: Snapshot & { readonly term: number }): AcceptResult {
    return acceptSnapshot(this.#state, snapshot);
  }

  /** Reads committed entries for a node whose last committed entry is `after`. */
  readCommitted(range: { readonly after: EntryId; readonly maxBytes: number }): CommittedRead {
    return readCommitted(this.#state, range);
  }

  /**
   * Appends all of the proposals or none. An appended one is later committed or superseded. If
   * `awaitedBy` is a member, it is notified of the commit immediately.
   */
  propose(
    data: readonly Uint8Array[],
    { awaitedBy }: { readonly awaitedBy?: NodeId } = {},
  ): ProposeResult {
    const state = this.#state;
    const { role, limits } = state;
    if (role.kind !== "leader") return { kind: "dropped", reason: "not_leader" };
    if (role.transfer !== undefined) return { kind: "dropped", reason: "transferring" };
    const waitingBytes = role.uncommitted.reduce((sum, { bytes }) => sum + bytes, 0);
    const bytes = data.reduce((sum, { byteLength }) => sum + byteLength, waitingBytes);
    // Allow an oversized batch if nothing else is pending, or it could never be proposed.
    if (waitingBytes > 0 && bytes > limits.uncommittedBytes) {
      return { kind: "dropped", reason: "overloaded" };
    }
    appendAsLeader(
      state,
      role,
      data.map((bytes) => ({ kind: "normal", data: bytes })),
    );
    const waiting = awaitedBy === undefined ? undefined : role.members.get(awaitedBy);
    if (waiting !== undefined) waiting.awaitedIndex = state.log.lastIndex;
    advanceCommit(state, role);
    return { kind: "appended", lastIndex: state.log.lastIndex, term: state.term };
  }

  /**
   * Starts a membership change. If voters change it uses a joint configuration, which the leader
   * leaves automatically. Only one change runs at a time, and none before this leader has committed
   * an entry in its term (Ongaro's 2015 correction).
   */
  proposeConfiguration(target: TargetConfiguration): ProposeConfigurationResult {
    const state = this.#state;
    const { role, log, configurations, rules, term } = state;
    if (role.kind !== "leader") return { kind: "dropped", reason: "not_leader" };
    const problem = validateConfiguration(target);
    if (problem !== undefined) return { kind: "invalid", problem };
    const { current, currentIndex } = configurations;
    const isCommitted = rules.isConfigurationCommitted({
      configurationIndex: currentIndex,
      commitIndex: log.commitIndex,
    });
    const mayChange = rules.mayChangeMembers({ committedTerm: log.term(log.commitIndex), term });
    if (isJoint(current) || !isCommitted || !mayChange || role.transfer !== undefined) {
      return { kind: "dropped", reason: "pending" };
    }
    const data = encodeConfiguration(nextConfiguration(current, target));
    if (Buffer.compare(data, encodeConfiguration(current)) === 0) return { kind: "unchanged" };
    appendAsLeader(state, role, [{ kind: "configuration", data }]);
    advanceCommit(state, role);
    return { kind: "appended", index: log.lastIndex };
  }

  /**
   * Forces this node to be the only voter, commits its whole log, and appends `data`. This can lose
   * committed entries, so use it only after a permanent loss of quorum, on the survivor with the
   * longest log.
   */
  recover({
    learners,
    data,
  }: {
    readonly learners: readonly NodeId[];
    readonly data: Uint8Array;
  }): void {
    const state = this.#state;
    const { log, self } = state;
    // Jump to a random term. Other nodes could also reach the next one, through their own recovery
    // or as returning voters, and only terms distinguish their history from this one.
    const jump = 1 + randomBelow(state.random, maxRecoveryJump);
    assert(
      state.term + jump <= maxLogNumber,
      `the Raft log cannot store a term after ${state.term}: start a new cluster and restore a backup into it`,
    );
    becomeFollower(state, { term: state.term + jump, leader: undefined });
    const { term } = state;
    const index = log.lastIndex + 1;
    const configuration = simpleConfiguration({ voters: [self], learners });
    const entries: readonly Entry[] = [
      { index, term, kind: "configuration", data: encodeConfiguration(configuration) },
      { index: index + 1, term, kind: "normal", data },
    ];
    log.append(entries);
    state.configurations.append(entries);
    preCampaign(state);
  }

  /** Starts an election that the voters answer even while they hear from a leader. */
  campaignNow(): void {
    const state = this.#state;
    if (mayCampaign(state) && state.role.kind !== "leader") campaign(state, { isTransfer: true });
  }

  /** Starts a leadership transfer to a voter. Returns whether it started. */
  transferLeadership(to: NodeId): boolean {
    const { role } = this.#state;
    return role.kind === "leader" && startTransfer(this.#state, role, to);
  }

  /**
   * Starts a linearizable read and returns its context, which appears in `Ready.reads` unless
   * leadership ends first. Returns undefined on a non-leader or if too many reads are pending.
   */
  readIndex(): number | undefined {
    const { role } = this.#state;
    return role.kind === "leader" ? startRead(this.#state, role) : undefined;
  }

  /** Whether a member may lack the commit index, so that `announceCommit()` should follow soon. */
  get isAnnouncementDue(): boolean {
    const { role } = this.#state;
    return role.kind === "leader" && role.isAnnouncementDue;
  }

  /** Sends the commit index to the members that no other message has carried it to. */
  announceCommit(): void {
    const { role } = this.#state;
    if (role.kind === "leader") announceCommit(this.#state, role, { onlyAwaited: false });
  }

  /** The durable commit index, which this node would know after a restart. */
  get savedCommitIndex(): number {
    return this.#durable.commitIndex;
  }

  /** Includes the commit index in the next `Ready.persist` instead of waiting for a tick. */
  saveCommitIndex(): void {
    this.#isCommitDue = this.#state.log.commitIndex > this.#durable.commitIndex;
  }

  /** Returns the pending work, or undefined if there is none. */
  takeReady(): Ready | undefined {
    const state = this.#state;
    const persist = this.#inFlight === undefined ? this.#startPersist() : undefined;
    const isWriting = this.#inFlight !== undefined;
    const { outbox } = state;
    const sendAfterPersist = persist === undefined ? [] : outbox.sendAfterPersist;
    if (persist !== undefined) outbox.sendAfterPersist = [];
    // With no write in flight, everything that these messages promise is already durable.
    const release = isWriting ? [] : outbox.sendAfterPersist.splice(0);
    assert(
      !release.some(({ to }) => to === state.self),
      "a node's vote for itself comes with a write",
    );
    const ready: Ready = {
      persist,
      send: [...outbox.send, ...release],
      sendAfterPersist: sendAfterPersist.filter(({ to }) => to !== state.self),
      sendSnapshots: outbox.sendSnapshots,
      apply: state.log.takeCommitted(state.limits.applyBytes),
      reads: outbox.reads,
    };
    if (persist !== undefined) {
      const toSelf = sendAfterPersist.filter(({ to }) => to === state.self);
      this.#inFlight = { persist, toSelf };
    }
    outbox.send = [];
    outbox.sendSnapshots = [];
    outbox.reads = [];
    const isEmpty =
      persist === undefined &&
      ready.send.length + ready.sendSnapshots.length + ready.apply.length + ready.reads.length ===
        0;
    return isEmpty ? undefined : ready;
  }

  /**
   * Reports that the last `Ready.persist` is durable and that the state machine was restored from
   * its snapshot, if it had one.
   */
  markPersisted(): void {
    const state = this.#state;
    const inFlight = this.#inFlight;
    assert(inFlight !== undefined, "a write is acknowledged once");
    this.#inFlight = undefined;
    const { persist, toSelf } = inFlight;
    if (persist.hardState !== undefined) this.#durable = persist.hardState;
    state.log.markPersisted(persist);
    for (const { message } of toSelf) this.step(state.self, message);
    if (state.role.kind === "leader") {
      updateSelfProgress(state, state.role);
      advanceCommit(state, state.role);
    }
  }

  /** Reports that all entries up to `index` are applied. */
  markApplied(index: number): void {
    const { log, configurations } = this.#state;
    log.markApplied(index);
    configurations.prune(log.appliedIndex);
  }

  #startPersist(): Persist | undefined {
    const { log, term, vote } = this.#state;
    const { commitIndex } = log;
    const isVoteNew = term !== this.#durable.term || vote !== this.#durable.vote;
    if (!log.hasUnstable && !isVoteNew && !this.#isCommitDue) return undefined;
    this.#isCommitDue = false;
    const isChanged = isVoteNew || commitIndex !== this.#durable.commitIndex;
    return {
      snapshot: log.pendingSnapshot,
      hardState: isChanged ? { term, vote, commitIndex } : undefined,
      entries: log.unstableEntries(),
    };
  }

  #readConfigurations(after: number): void {
    const { log, configurations, limits } = this.#state;
    for (let from = Math.max(after + 1, log.firstIndex); from <= log.lastIndex;) {
      const entries: readonly Entry[] = log.entries({
        from,
        to: log.lastIndex,
        maxBytes: limits.applyBytes,
      });
      assert(entries.length > 0, "the log has no holes");
      configurations.append(entries.filter(({ kind }) => kind === "configuration"));
      from += entries.length;
    }
  }

  #tickLeader(leader: Leader): void {
    const state = this.#state;
    const { self, timing } = state;
    for (const [node, progress] of leader.members) {
      if (node === self) continue;
      progress.ticksSinceContact += 1;
      if (progress.state !== "snapshot") continue;
      progress.ticksInSnapshot += 1;
      const isLost = progress.ticksInSnapshot > snapshotElectionTimeouts * timing.electionTicks;
      if (isLost) progress.abortSnapshot();
    }
    // Check-quorum: a leader without a quorum must not block clients (dissertation §6.2).
    if (!this.#isQuorumActive(leader, { forTicks: 0 })) {
      becomeFollower(state, { term: state.term, leader: undefined });
      return;
    }
    tickTransfer(state, leader);
    if (leader.isAnnouncementDue) announceCommit(state, leader, { onlyAwaited: false });
    state.heartbeatElapsedTicks += 1;
    if (state.heartbeatElapsedTicks >= timing.heartbeatTicks) broadcastHeartbeat(state, leader);
  }

  /** Whether a quorum would still count as active after `forTicks` more ticks without contact. */
  #isQuorumActive(leader: Leader, { forTicks }: { readonly forTicks: number }): boolean {
    const { self, timing } = this.#state;
    const isActive = (node: NodeId) => {
      const silentTicks = leader.members.get(node)?.ticksSinceContact ?? Number.POSITIVE_INFINITY;
      return node === self || silentTicks + forTicks <= timing.electionTicks;
    };
    return hasQuorum(quorumSets(this.#state), isActive);
  }

  /** Steps down if the newer term requires it. Returns whether to handle the message. */
  #handleNewerTerm(from: NodeId, message: Message): boolean {
    const state = this.#state;
    const { term } = message;
    switch (message.kind) {
      case "pre_vote_request":
        return !isLeaseHeld(state);
      case "vote_request":
        if (!message.isTransfer && isLeaseHeld(state)) return false;
        becomeFollower(state, { term, leader: undefined });
        return true;
      case "pre_vote_response":
        // A granted pre-vote carries the proposed term, which no node has entered yet.
        if (!message.isGranted) becomeFollower(state, { term, leader: undefined });
        return true;
      case "append_request":
      case "heartbeat":
      case "snapshot_request":
        becomeFollower(state, { term, leader: from });
        return true;
      default:
        becomeFollower(state, { term, leader: undefined });
        return true;
    }
  }

  /** Sends the current term to a stale sender, which could otherwise stay behind forever. */
  #handleOlderTerm(from: NodeId, message: Message): void {
    const state = this.#state;
    const { term } = state;
    switch (message.kind) {
      case "append_request":
      case "heartbeat":
      case "snapshot_request":
        send(state, from, { kind: "heartbeat_response", term, readContext: 0 });
        break;
      case "pre_vote_request":
        send(state, from, { kind: "pre_vote_response", term, isGranted: false });
        break;
      case "vote_request":
        send(state, from, { kind: "vote_response", term, isGranted: false });
        break;
      default:
        break;
    }
  }

  #followLeader(from: NodeId): void {
    const state = this.#state;
    const { role, term } = state;
    assert(role.kind !== "leader", `term ${term} has only one leader, but ${from} also claims it`);
    if (role.kind !== "follower" || role.leader !== from) {
      becomeFollower(state, { term, leader: from });
    }
    state.electionElapsedTicks = 0;
  }
}
