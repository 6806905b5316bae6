// Drives the Raft core: connects it to storage, the transport, the clock and the state machine.

import {
  type Abortable,
  assert,
  assertNever,
  Cell,
  messageOf,
  type NodeId,
  type ReadableCell,
  randomName,
  whenCell,
  withTimeout,
} from "../../lib/index.ts";
import type { Steps } from "../../lib/steps.ts";
import {
  allMembers,
  allVoters,
  encodeConfiguration,
  isSameSet,
  simpleConfiguration,
  type TargetConfiguration,
} from "../configuration.ts";
import { defaultFeedLimits, FeedServer } from "../followers/feed-server.ts";
import { FollowLoop } from "../followers/follow-loop.ts";
import type { SourceCandidates } from "../followers/source-selector.ts";
import type { Entry, EntryId, SnapshotMeta } from "../log-storage.ts";
import type { Outgoing, PeerMessage, SnapshotOffer } from "../message.ts";
import {
  decodeLeaderRequest,
  decodeLeaderResponse,
  decodeProposal,
  encodeLeaderRpc,
  encodeProposal,
  type LeaderRequest,
  type LeaderResponse,
} from "../proposal.ts";
import { type MemberProgress, Raft } from "../raft.ts";
import { RaftError } from "../raft-error.ts";
import { entrySize, type Snapshot } from "../raft-log.ts";
import type { Ready } from "../ready.ts";
import { minElectionTimeoutMs } from "../timing.ts";
import type { RaftTransport } from "../transport.ts";
import { AppliedProposals } from "./applied-proposals.ts";
import { noQuorumError, PendingProposals } from "./pending-proposals.ts";
import { ReadRounds } from "./read-rounds.ts";
import {
  isSameRaftStatus,
  type ProposeOptions,
  type RaftRunner,
  type RaftRunnerOptions,
  type RaftStatus,
  type SnapshotPolicy,
} from "./runner-contract.ts";
import { SnapshotReceiver, SnapshotSource } from "./snapshot-transfer.ts";
import { Ticker } from "./ticker.ts";
import { WriteLatencyMonitor } from "./write-latency.ts";

const defaultSnapshotPolicy: SnapshotPolicy = {
  everyEntries: 10_000,
  everyBytes: 8 * 2 ** 20,
  everyApplyMs: 2_000,
  retainedEntries: 2_000,
};
const defaultMaxDeferredCompactions = 8;
const minProposalTimeoutMs = 5_000;
/** Default timeout of a proposal or read, in election timeouts. It outlasts a leader change. */
const proposalElectionTimeouts = 3;
/** Election timeouts without a leader after which proposals and reads fail immediately. */
const leaderlessElectionTimeouts = 4;
/**
 * Election timeouts without a leader after which a member tries a replication source, in case it
 * was removed from the configuration.
 */
const orphanedElectionTimeouts = 2;
/** Election timeouts after which a leader with a hung disk write transfers leadership. */
const hungWriteElectionTimeouts = 5;
/** Timeout for one snapshot chunk. */
const snapshotAttemptMs = 5_000;
/** Delay before the commit index is sent to members that have no waiting client. */
const announceAfterMs = 5;
/** Limits the work per event loop turn. */
const maxReadiesPerTurn = 16;

/**
 * Starts one Raft node. When it resolves, the state machine has applied everything that this node
 * knows to be committed, so the node can act on that state without a quorum.
 */
export async function startRaft(options: RaftRunnerOptions): Promise<RaftRunner> {
  const { storage, self, stateMachine, bootstrap } = options;
  const applied = new AppliedProposals();
  const snapshot = await storage.loadSnapshot();
  const isEmpty =
    snapshot === undefined && storage.lastIndex() === 0 && storage.hardState().term === 0;
  if (bootstrap === true && isEmpty) await storage.save(createBootstrapBatch(self));
  if (snapshot !== undefined) {
    stateMachine.restore(applied.restore(snapshot.data), snapshot.meta.index);
  }
  return new Runner(options, { applied, appliedIndex: snapshot?.meta.index ?? 0 });
}

function createBootstrapBatch(self: NodeId) {
  const data = encodeConfiguration(simpleConfiguration({ voters: [self], learners: [] }));
  const entry: Entry = { index: 1, term: 1, kind: "configuration", data };
  return { hardState: { term: 1, vote: undefined, commitIndex: 1 }, entries: [entry] };
}

class Runner implements RaftRunner {
  readonly #options: RaftRunnerOptions;
  readonly #raft: Raft;
  readonly #applied: AppliedProposals;
  readonly #proposals: PendingProposals;
  readonly #reads: ReadRounds;
  readonly #snapshotSource: SnapshotSource;
  /** The snapshot being fetched that defers compaction, and how often it has done so. */
  #deferredCompactions = { fetchedIndex: 0, count: 0 };
  readonly #snapshotReceiver: SnapshotReceiver;
  readonly #feedServer: FeedServer;
  readonly #followLoop: FollowLoop;
  readonly #status: Cell<RaftStatus>;
  readonly #lastContactMs = new Map<NodeId, number>();
  readonly #stop = new AbortController();
  readonly #ticker: Ticker;
  readonly #ticking: Promise<void>;
  /** Serializes writes. The chain holds at most one save and a few snapshots. */
  #writes: Promise<void> = Promise.resolve();
  readonly #writeLatency: WriteLatencyMonitor;
  /** Ticks since the current write started, or since it last triggered a leadership transfer. */
  #writingTicks: number | undefined;
  /** Members that sent an implausible term. */
  readonly #implausibleSenders = new Set<NodeId>();
  #isPumpDue = false;
  #isSnapshotting = false;
  #isAnnouncing = false;
  #entriesSinceSnapshot = 0;
  #bytesSinceSnapshot = 0;
  #applyMsSinceSnapshot = 0;
  #leaderlessTicks = 0;

  constructor(
    options: RaftRunnerOptions,
    restored: { readonly applied: AppliedProposals; readonly appliedIndex: number },
  ) {
    const { self, storage, random, timing, transport, clock } = options;
    this.#options = options;
    this.#applied = restored.applied;
    const { appliedIndex } = restored;
    this.#raft = new Raft({
      self,
      storage,
      random,
      timing,
      appliedIndex,
      announcement: "on_request",
    });
    const {
      proposalTimeoutMs = Math.max(
        minProposalTimeoutMs,
        proposalElectionTimeouts * minElectionTimeoutMs(timing),
      ),
    } = options;
    this.#writeLatency = new WriteLatencyMonitor({ electionMs: minElectionTimeoutMs(timing) });
    const request: RaftTransport["request"] = (to, body, { signal, isBulk }) =>
      transport.request(to, body, { isBulk, signal: AbortSignal.any([signal, this.#stop.signal]) });
    this.#proposals = new PendingProposals({
      self,
      clock,
      request,
      timeoutMs: proposalTimeoutMs,
      responseTimeoutTicks: timing.electionTicks,
      session: randomName(random, 16),
      send: (to, proposals) => transport.send(to, [{ kind: "propose", proposals }]),
      propose: (encoded) => this.#raft.propose(encoded),
      wake: () => this.#wake(),
    });
    this.#reads = new ReadRounds({
      self,
      clock,
      timeoutMs: proposalTimeoutMs,
      responseTimeoutTicks: timing.electionTicks,
      session: randomName(random, 16),
      startRound: () => this.#raft.readIndex(),
      isLeader: () => this.#raft.role === "leader",
      appliedIndex: () => this.#raft.appliedIndex,
      send: (to, message) => transport.send(to, [message]),
      wake: () => this.#wake(),
    });
    this.#snapshotSource = new SnapshotSource({ load: () => this.#loadSnapshot(), clock });
    this.#snapshotReceiver = new SnapshotReceiver({
      clock,
      logger: options.logger,
      signal: this.#stop.signal,
      attemptMs: snapshotAttemptMs,
      request,
      check: (data) => this.#checkSnapshot(data),
      onSnapshot: (from, term, { meta, data }) => {
        this.#guard(() => this.#raft.step(from, { kind: "snapshot_request", term, meta, data }));
        this.#wake();
      },
    });
    this.#feedServer = this.#startFeedServer();
    this.#followLoop = this.#startFollowLoop(request);
    this.#status = new Cell(this.#readStatus());
    this.#ticker = new Ticker({
      clock,
      tickMs: timing.tickMs,
      tick: () => this.#tick(),
      ticksUntilDue: () => this.#ticksUntilDue(),
      lateTicks: () => (this.#raft.role === "leader" ? timing.heartbeatTicks : 0),
    });
    this.#replayCommitted();
    transport.onMessages((from, messages) => this.#receive(from, messages));
    transport.onDisconnect((from) => this.#handleDisconnect(from));
    transport.onRequest((from, body) => this.#serveRequest(from, body));
    transport.onStream((from, stream) => this.#feedServer.serve(from, stream));
    this.#ticking = this.#ticker.run(this.#stop.signal);
  }

  get status(): ReadableCell<RaftStatus> {
    return this.#status;
  }

  propose(data: Uint8Array, options: ProposeOptions): Promise<number> {
    if (this.#stop.signal.aborted) return Promise.reject(stoppedError());
    const index = options.id === undefined ? undefined : this.#applied.indexOf(options.id);
    if (index !== undefined) return Promise.resolve(index);
    if (this.#isLeaderless) return Promise.reject(noQuorumError("no leader can be found"));
    return this.#proposals.propose(data, options);
  }

  async barrier({ signal }: Abortable): Promise<number> {
    if (this.#stop.signal.aborted) throw stoppedError();
    if (this.#isLeaderless) throw noQuorumError("no leader can be found");
    return await this.#reads.read({ signal });
  }

  async changeConfiguration(target: TargetConfiguration, { signal }: Abortable): Promise<void> {
    const { self } = this.#options;
    const { term } = this.#raft;
    const result = this.#raft.proposeConfiguration(target);
    if (result.kind === "invalid") throw new RaftError("invalid_configuration", result.problem);
    if (result.kind === "dropped") throw changeRejectedError(result.reason);
    this.#pump(); // Also updates the status that is awaited below.
    const isDone = (status: RaftStatus) =>
      status.isSettled &&
      isSameSet(status.voters, target.voters) &&
      isSameSet(status.learners, target.learners);
    const isLost = (status: RaftStatus) => status.leader !== self || status.term !== term;
    const combined = AbortSignal.any([signal, this.#stop.signal]);
    const test = (status: RaftStatus) => isDone(status) || isLost(status);
    const status = await whenCell(this.#status, test, { signal: combined });
    if (isDone(status)) return;
    throw new RaftError(
      "leadership_lost",
      "This node lost leadership during a membership change. Check the current voters before trying again.",
    );
  }

  position(): EntryId {
    const { lastIndex } = this.#raft;
    return { index: lastIndex, term: this.#raft.termAt(lastIndex) ?? 0 };
  }

  async positions(
    nodes: readonly NodeId[],
    { signal }: Abortable,
  ): Promise<ReadonlyMap<NodeId, EntryId>> {
    const found = new Map<NodeId, EntryId>();
    const body = encodeLeaderRpc({ kind: "position" });
    await Promise.allSettled(
      nodes.map(async (node) => {
        const response = await this.#options.transport.request(node, body, { signal });
        const decoded = decodeLeaderResponse(response);
        if (decoded.kind === "position")
          found.set(node, { index: decoded.index, term: decoded.term });
      }),
    );
    return found;
  }

  async recover(
    { learners, data }: { readonly learners: readonly NodeId[]; readonly data: Uint8Array },
    { signal }: Abortable,
  ): Promise<number> {
    if (this.#raft.leader !== undefined) {
      throw new RaftError(
        "has_quorum",
        "The cluster has a leader, so there is nothing to recover. Check its nodes with: skein status",
      );
    }
    const index = this.#raft.lastIndex + 2;
    const id = randomName(this.#options.random, 16);
    this.#raft.recover({ learners, data: encodeProposal({ id, data }) });
    this.#options.logger.warn(
      { index, learners },
      "forcing recovery without a quorum; check the result with `skein status`",
    );
    this.#pump();
    const combined = AbortSignal.any([signal, this.#stop.signal]);
    await whenCell(this.#status, ({ appliedIndex }) => appliedIndex >= index, { signal: combined });
    return index;
  }

  announce(): void {
    this.#raft.announceCommit();
    this.#pump();
  }

  async saveApplied(): Promise<void> {
    // State subscribers call this while their entry is still being applied.
    await Promise.resolve();
    const index = this.#raft.appliedIndex;
    while (this.#raft.savedCommitIndex < index) {
      if (this.#stop.signal.aborted) throw stoppedError();
      this.#raft.saveCommitIndex();
      this.#pump();
      await this.#writes;
    }
  }

  lastContactMs(node: NodeId): number | undefined {
    return this.#lastContactMs.get(node);
  }

  progress(): readonly MemberProgress[] | undefined {
    return this.#raft.progress();
  }

  campaign(): void {
    this.#raft.campaignNow();
    this.#pump();
  }

  async transferLeadership({ signal }: Abortable): Promise<NodeId | undefined> {
    const { self, clock, timing } = this.#options;
    if (this.#raft.role !== "leader") throw changeRejectedError("not_leader");
    const target = this.#raft.mostAdvancedVoter();
    if (target === undefined || !this.#raft.transferLeadership(target)) return undefined;
    this.#pump();
    const timeoutMs = 2 * timing.electionTicks * timing.tickMs;
    const reason = new RaftError(
      "leadership_lost",
      "The leadership transfer timed out. If this persists, run: skein doctor",
    );
    const hasMoved = ({ leader }: RaftStatus) => leader !== undefined && leader !== self;
    try {
      const combined = AbortSignal.any([signal, this.#stop.signal]);
      const status = await withTimeout(clock, { timeoutMs, signal: combined, reason }, (limited) =>
        whenCell(this.#status, hasMoved, { signal: limited }),
      );
      return status.leader;
    } catch (error) {
      if (error === reason) return undefined;
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#halt(stoppedError());
    await this.#ticking;
    await this.#followLoop.done;
    await this.#writes;
  }

  /** Whether there has been no leader for longer than an election or split vote can explain. */
  get #isLeaderless(): boolean {
    const limitTicks = leaderlessElectionTimeouts * this.#options.timing.electionTicks;
    return this.#raft.leader === undefined && this.#leaderlessTicks > limitTicks;
  }

  #startFeedServer(): FeedServer {
    const { self, random, timing, logger, feedLimits } = this.#options;
    return new FeedServer({
      self,
      raft: this.#raft,
      source: () => this.#followLoop.source,
      snapshot: () => this.#offeredSnapshot(),
      timing,
      limits: feedLimits ?? defaultFeedLimits,
      random,
      logger,
      signal: this.#stop.signal,
    });
  }

  #startFollowLoop(request: RaftTransport["request"]): FollowLoop {
    const { transport, knownHead, timing, clock, random, logger } = this.#options;
    return new FollowLoop({
      raft: this.#raft,
      shouldFollow: () => this.#needsSource,
      candidates: () => this.#sourceCandidates(),
      knownHead,
      open: (to, options) => transport.openStream(to, options),
      request,
      catchUp: () => this.#ticker.catchUp(),
      onChange: () => this.#wake(),
      onFatal: (error) => this.#fail(error),
      timing,
      clock,
      random,
      logger,
      snapshotAttemptMs,
      checkSnapshot: (data) => this.#checkSnapshot(data),
      signal: this.#stop.signal,
    });
  }

  #checkSnapshot(data: Uint8Array): void {
    const state = new AppliedProposals().restore(data);
    this.#options.stateMachine.check?.(state);
  }

  /** Whether no leader replicates to this node, possibly because it was removed without notice. */
  get #needsSource(): boolean {
    if (this.#raft.role === "leader") return false;
    const orphanedTicks = orphanedElectionTimeouts * this.#options.timing.electionTicks;
    const isOrphaned = this.#raft.leader === undefined && this.#leaderlessTicks > orphanedTicks;
    return !this.#raft.isMember || isOrphaned;
  }

  #sourceCandidates(): SourceCandidates {
    const { self, extraSources } = this.#options;
    const { configuration, leader } = this.#raft;
    const voters = allVoters(configuration).filter((node) => node !== self);
    const known = new Set([...allMembers(configuration), ...(extraSources?.() ?? [])]);
    const others = [...known].filter((node) => node !== self && !voters.includes(node));
    return { voters, leader, others };
  }

  #tick(): void {
    this.#guard(() => {
      this.#raft.tick();
      this.#maybeTransferLeadership();
    });
    this.#leaderlessTicks = this.#raft.leader === undefined ? this.#leaderlessTicks + 1 : 0;
    this.#proposals.tick({ isLeaderless: this.#isLeaderless });
    this.#reads.tick({ isLeaderless: this.#isLeaderless });
    this.#snapshotSource.tick();
    this.#feedServer.tick();
    this.#followLoop.tick();
    this.#wake();
  }

  #ticksUntilDue(): number {
    if (this.#proposals.isWaiting || this.#reads.isWaiting) return 1;
    const ticks = Math.min(
      this.#raft.ticksUntilDue,
      this.#feedServer.ticksUntilDue,
      this.#followLoop.ticksUntilDue,
    );
    // Tick regularly while there is no leader.
    const hasLeader = this.#raft.leader !== undefined;
    return hasLeader ? ticks : Math.min(ticks, this.#options.timing.heartbeatTicks);
  }

  /**
   * Transfers leadership if a write hangs. The others can commit without this disk, but this node
   * would apply nothing and so could neither schedule nor heal.
   */
  #maybeTransferLeadership(): void {
    if (this.#writingTicks === undefined) return;
    // Count ticks, so that time in which the process was paused is not blamed on the disk.
    this.#writingTicks += 1;
    const limitTicks = hungWriteElectionTimeouts * this.#options.timing.electionTicks;
    if (this.#writingTicks <= limitTicks) return;
    const target = this.#raft.mostAdvancedVoter();
    if (target === undefined || !this.#raft.transferLeadership(target)) return;
    this.#writingTicks = 0;
    this.#options.logger.warn(
      { target },
      "raft log write is hanging, transferring leadership; check the disk",
    );
  }

  #receive(from: NodeId, messages: readonly PeerMessage[]): void {
    if (this.#stop.signal.aborted) return;
    this.#lastContactMs.set(from, this.#options.clock.monotonic());
    this.#ticker.catchUp();
    this.#guard(() => {
      for (const message of messages) this.#step(from, message);
    });
    this.#wake();
  }

  #handleDisconnect(from: NodeId): void {
    if (this.#stop.signal.aborted) return;
    this.#lastContactMs.delete(from);
    this.#ticker.catchUp();
    this.#guard(() => this.#raft.reportDisconnect(from));
    this.#wake();
  }

  #step(from: NodeId, message: PeerMessage): void {
    switch (message.kind) {
      case "snapshot_offer":
        this.#handleSnapshotOffer(from, message);
        break;
      case "propose":
        this.#appendForwarded(from, message.proposals);
        break;
      case "read_request":
        this.#reads.handleRequest(from, message);
        break;
      case "read_answer":
        this.#reads.handleResponse(from, message);
        break;
      default:
        if (!this.#raft.isTermPlausible(message.term))
          this.#warnImplausibleTerm(from, message.term);
        this.#raft.step(from, message);
    }
  }

  /** Logs once per sender, since it will keep sending. */
  #warnImplausibleTerm(from: NodeId, term: number): void {
    if (this.#implausibleSenders.has(from)) return;
    this.#implausibleSenders.add(from);
    const { logger } = this.#options;
    logger.warn(
      { from, term, own: this.#raft.term },
      "member sent an implausible term; check its daemon log",
    );
  }

  async #serveRequest(from: NodeId, body: Uint8Array): Promise<Uint8Array> {
    if (this.#stop.signal.aborted) throw stoppedError();
    const request = decodeLeaderRequest(body);
    const response = await this.#handleRequest(from, request);
    if (response.kind === "refused") {
      this.#options.logger.debug({ from, kind: request.kind }, "request to the leader refused");
    }
    return encodeLeaderRpc(response);
  }

  async #handleRequest(from: NodeId, request: LeaderRequest): Promise<LeaderResponse> {
    switch (request.kind) {
      case "propose":
        return this.#appendForwarded(from, request.proposals);
      case "position":
        return { kind: "position", ...this.position() };
      case "snapshot_chunk":
        return await this.#snapshotSource.chunk(request, request.offset);
      default:
        return assertNever(request);
    }
  }

  #appendForwarded(from: NodeId, proposals: readonly Uint8Array[]): LeaderResponse {
    // Drop proposals that are already applied. They were resent because a response was lost.
    const fresh = proposals.filter((encoded) => {
      const proposal = decodeProposal(encoded);
      return proposal !== undefined && this.#applied.indexOf(proposal.id) === undefined;
    });
    const result = this.#raft.propose(fresh, { awaitedBy: from });
    this.#wake();
    return { kind: result.kind === "appended" ? "accepted" : "refused" };
  }

  /** Schedules a pump for the next turn, so that all input of this turn forms one batch. */
  #wake(): void {
    if (this.#isPumpDue || this.#stop.signal.aborted) return;
    this.#isPumpDue = true;
    const nextTurn = this.#options.nextTurn ?? setImmediate;
    nextTurn(() => {
      this.#isPumpDue = false;
      this.#pump();
    });
  }

  /** Performs the core's pending work. */
  #pump(): void {
    if (this.#stop.signal.aborted) return;
    this.#ticker.catchUp();
    this.#guard(() => {
      const { leader, term } = this.#raft;
      const leadership = leader === undefined ? undefined : { leader, term };
      this.#proposals.flush(leadership);
      this.#reads.flush(leadership);
      for (let count = 0; count < maxReadiesPerTurn; count += 1) {
        const ready = this.#raft.takeReady();
        if (ready === undefined) break;
        this.#perform(ready);
        if (count === maxReadiesPerTurn - 1) this.#wake();
      }
      this.#maybeSnapshot();
      this.#maybeAnnounceCommit();
      this.#publishStatus();
      this.#ticker.reschedule();
    });
  }

  /** Under load the next append carries the commit index. It is sent alone only if none follows. */
  #maybeAnnounceCommit(): void {
    if (this.#isAnnouncing || !this.#raft.isAnnouncementDue) return;
    this.#isAnnouncing = true;
    this.#options.clock
      .sleep(announceAfterMs, { signal: this.#stop.signal })
      .then(() => {
        this.#isAnnouncing = false;
        this.#raft.announceCommit();
        this.#wake();
      })
      .catch(() => undefined);
  }

  #perform(ready: Ready): void {
    this.#send(ready.send);
    if (ready.persist !== undefined) this.#persist(ready);
    for (const request of ready.sendSnapshots) this.#sendSnapshot(request);
    for (const entry of ready.apply) this.#apply(entry);
    this.#reads.confirm(ready.reads);
  }

  #send(outgoing: readonly Outgoing[]): void {
    const byPeer = new Map<NodeId, PeerMessage[]>();
    for (const { to, message } of outgoing) {
      assert(message.kind !== "snapshot_request", "snapshots are offered, not sent");
      const messages = byPeer.get(to);
      if (messages === undefined) byPeer.set(to, [message]);
      else messages.push(message);
    }
    for (const [to, messages] of byPeer) this.#options.transport.send(to, messages);
  }

  #persist({ persist, sendAfterPersist }: Ready): void {
    if (persist === undefined) return;
    const { storage } = this.#options;
    const { snapshot, hardState, entries } = persist;
    const write = async () => {
      if (snapshot !== undefined) await storage.saveSnapshot(snapshot.meta, snapshot.data);
      if (hardState !== undefined) await storage.save({ hardState, entries });
      else if (entries.length > 0) await storage.save({ entries });
    };
    this.#enqueueWrite(write, () => {
      if (this.#stop.signal.aborted) return;
      if (snapshot !== undefined) this.#restore(snapshot);
      this.#raft.markPersisted();
      this.#send(sendAfterPersist);
      this.#pump();
    });
  }

  /** A failed write leaves the disk in an unknown state, so it stops the runner without a retry. */
  #enqueueWrite(write: () => Promise<void>, whenDurable: () => void = () => undefined): void {
    const { clock, timing, logger } = this.#options;
    this.#writes = this.#writes.then(async () => {
      if (this.#stop.signal.aborted) return;
      const startMs = clock.monotonic();
      this.#writingTicks = 0;
      try {
        await write();
      } catch (error) {
        this.#fail(error);
        return;
      } finally {
        this.#writingTicks = undefined;
      }
      const nowMs = clock.monotonic();
      const tookMs = Math.round(nowMs - startMs);
      if (this.#writeLatency.record(tookMs, nowMs)) {
        const electionMs = minElectionTimeoutMs(timing);
        logger.warn(
          { tookMs, electionMs },
          "raft log write latency is close to the election timeout; reduce disk load or use a faster disk",
        );
      }
      this.#guard(whenDurable);
    });
  }

  #apply(entry: Entry): void {
    const { index, kind, data } = entry;
    const proposal = kind === "normal" ? decodeProposal(data) : undefined;
    if (proposal !== undefined) {
      const { id } = proposal;
      if (this.#applied.indexOf(id) === undefined) {
        const { stateMachine, clock } = this.#options;
        const startedAtMs = clock.monotonic();
        stateMachine.apply({ index, term: entry.term, data: proposal.data });
        this.#applyMsSinceSnapshot += clock.monotonic() - startedAtMs;
        this.#applied.add(id, index);
      }
      this.#proposals.markApplied(id, this.#applied.indexOf(id) ?? index);
    }
    this.#raft.markApplied(index);
    this.#entriesSinceSnapshot += 1;
    this.#bytesSinceSnapshot += entrySize(entry);
  }

  #restore({ meta, data }: Snapshot): void {
    this.#options.stateMachine.restore(this.#applied.restore(data), meta.index);
    this.#entriesSinceSnapshot = 0;
    this.#bytesSinceSnapshot = 0;
    this.#applyMsSinceSnapshot = 0;
    for (const id of this.#proposals.ids()) {
      const index = this.#applied.indexOf(id);
      if (index !== undefined) this.#proposals.markApplied(id, index);
    }
    this.#options.logger.info({ index: meta.index }, "restored a snapshot from another node");
  }

  #replayCommitted(): void {
    const { commitIndex } = this.#raft;
    while (this.#raft.appliedIndex < commitIndex && !this.#stop.signal.aborted) this.#pump();
  }

  #maybeSnapshot(): void {
    const policy = this.#options.snapshots ?? defaultSnapshotPolicy;
    const isDue =
      this.#options.stateMachine.wantsSnapshot === true ||
      this.#entriesSinceSnapshot >= policy.everyEntries ||
      this.#bytesSinceSnapshot >= policy.everyBytes ||
      this.#applyMsSinceSnapshot >= (policy.everyApplyMs ?? Number.POSITIVE_INFINITY);
    const { appliedIndex } = this.#raft;
    const term = this.#raft.termAt(appliedIndex);
    if (!isDue || this.#isSnapshotting || term === undefined) return;
    this.#isSnapshotting = true;
    this.#entriesSinceSnapshot = 0;
    this.#bytesSinceSnapshot = 0;
    this.#applyMsSinceSnapshot = 0;
    const configuration = this.#raft.configurationAt(appliedIndex);
    const meta: SnapshotMeta = { index: appliedIndex, term, configuration };
    const steps = this.#encodeSnapshot();
    const nextTurn = this.#options.nextTurn ?? setImmediate;
    const advance = () => {
      if (this.#stop.signal.aborted) return;
      const step = steps.next();
      if (step.done) this.#saveSnapshot({ meta, data: step.value }, policy);
      else nextTurn(() => this.#guard(advance));
    };
    advance();
  }

  *#encodeSnapshot(): Steps<Uint8Array> {
    const { stateMachine } = this.#options;
    // Encoded first, since more proposals may be applied between the steps.
    const proposals = this.#applied.encode(new Uint8Array());
    const parts = stateMachine.snapshotInSteps
      ? yield* stateMachine.snapshotInSteps()
      : [stateMachine.snapshot()];
    return Buffer.concat([proposals, ...parts]);
  }

  #saveSnapshot({ meta, data }: Snapshot, policy: SnapshotPolicy): void {
    const { storage } = this.#options;
    this.#enqueueWrite(async () => {
      this.#isSnapshotting = false;
      // A newer snapshot may have arrived from the leader while this one was queued.
      if ((storage.snapshotMeta()?.index ?? 0) >= meta.index) return;
      await storage.saveSnapshot(meta, data);
      await storage.compact(this.#compactableIndex(meta.index, policy));
    });
  }

  /** Returns the index up to which the log can be compacted after a snapshot at `index`. */
  #compactableIndex(index: number, policy: SnapshotPolicy): number {
    const { retainedEntries, maxDeferredCompactions = defaultMaxDeferredCompactions } = policy;
    const defaultIndex = Math.max(0, index - retainedEntries);
    const { fetchedIndex } = this.#snapshotSource;
    if (fetchedIndex === undefined || fetchedIndex > defaultIndex) return defaultIndex;
    const { fetchedIndex: before, count } = this.#deferredCompactions;
    this.#deferredCompactions = { fetchedIndex, count: before === fetchedIndex ? count + 1 : 1 };
    // Keep the snapshot's own entry too, since the next append is matched against its term.
    return this.#deferredCompactions.count <= maxDeferredCompactions
      ? fetchedIndex - 1
      : defaultIndex;
  }

  #offeredSnapshot(): Promise<Snapshot | undefined> {
    const { storage } = this.#options;
    const [newest, firstIndex] = [storage.snapshotMeta(), storage.firstIndex()];
    return this.#snapshotSource.getOffer({ newest, firstIndex });
  }

  #sendSnapshot({ to, term }: { readonly to: NodeId; readonly term: number }): void {
    const { transport, logger } = this.#options;
    void this.#offeredSnapshot().then((snapshot) => {
      if (snapshot === undefined || this.#stop.signal.aborted) return;
      const { meta, data } = snapshot;
      logger.info({ to, index: meta.index, bytes: data.byteLength }, "offering a snapshot");
      transport.send(to, [{ kind: "snapshot_offer", term, meta, bytes: data.byteLength }]);
    });
  }

  /** Queued with the writes, so that no newer snapshot replaces the one being read. */
  async #loadSnapshot(): Promise<Snapshot | undefined> {
    let snapshot: Snapshot | undefined;
    this.#enqueueWrite(async () => {
      snapshot = await this.#options.storage.loadSnapshot();
    });
    await this.#writes;
    return snapshot;
  }

  #handleSnapshotOffer(from: NodeId, offer: SnapshotOffer): void {
    const { term, meta } = offer;
    if (meta.index <= this.#raft.commitIndex) {
      // Already caught up, for example from a replication source. Acknowledge, or the leader would
      // keep offering.
      this.#raft.step(from, { kind: "snapshot_request", term, meta, data: new Uint8Array() });
      return;
    }
    // Treat the offer as a heartbeat, which also sends a stale leader the current term.
    this.#raft.step(from, { kind: "heartbeat", term, commitIndex: 0, readContext: 0 });
    if (this.#raft.term === term) this.#snapshotReceiver.offer(from, offer);
  }

  #readStatus(): RaftStatus {
    const { leader, term, commitIndex, appliedIndex, configuration } = this.#raft;
    return {
      leader,
      term,
      commitIndex,
      appliedIndex,
      voters: configuration.voters,
      votersOutgoing: configuration.votersOutgoing,
      learners: [...configuration.learners, ...configuration.learnersNext],
      hasQuorum: leader !== undefined,
      feeder: this.#followLoop.source,
      isSettled: this.#raft.isConfigurationSettled,
      slowWriteMs: this.#writeLatency.slowMs(this.#options.clock.monotonic()),
    };
  }

  #publishStatus(): void {
    const old = this.#status.get();
    const status = this.#readStatus();
    if (old.leader !== status.leader) {
      const { leader, term } = status;
      this.#options.logger.info({ leader, term }, "leader changed");
    }
    const hasAdvanced = old.commitIndex !== status.commitIndex || old.leader !== status.leader;
    if (hasAdvanced || old.term !== status.term) this.#feedServer.wake();
    this.#followLoop.reconcile();
    if (!isSameRaftStatus(old, status)) this.#status.set(status);
  }

  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    if (this.#stop.signal.aborted) return;
    const text = `The Raft log has stopped: ${messageOf(error)}. Restart the node.`;
    this.#halt(new RaftError("storage_failed", text, { cause: error }));
    this.#options.logger.error(
      { error: messageOf(error) },
      "raft stopped; fix the cause, then restart the daemon",
    );
    this.#options.onFatal(error);
  }

  #halt(error: RaftError): void {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort(error);
    this.#proposals.failAll(error);
    this.#reads.failAll(error);
  }
}

function stoppedError(): RaftError {
  return new RaftError(
    "stopped",
    "The Raft log on this node is closed. Try again when its daemon has restarted, or use another node.",
  );
}

function changeRejectedError(reason: "not_leader" | "pending"): RaftError {
  return reason === "not_leader"
    ? new RaftError("not_leader", "This node is not the leader. Send the request to the leader.")
    : new RaftError(
        "configuration_pending",
        "Another membership change is still in progress. Try again when it has finished.",
      );
}
