// Keeps a log follower subscribed to a replication source, and switches when the source fails or
// lags.

import {
  type Clock,
  deadline,
  type Logger,
  messageOf,
  type NodeId,
  type Random,
  type ReadableCell,
  raceAbort,
  randomBelow,
  Wakeup,
} from "../../lib/index.ts";
import type { PeerStream } from "../../transport/index.ts";
import { decodeLeaderResponse, encodeLeaderRpc } from "../proposal.ts";
import type { Raft } from "../raft.ts";
import { malformedMessageError, RaftError } from "../raft-error.ts";
import { SnapshotReceiver } from "../runner/snapshot-transfer.ts";
import type { RaftTiming } from "../timing.ts";
import type { RaftTransport } from "../transport.ts";
import { decodeFeed, encodeFollow, type FeedFrame } from "./feed-codec.ts";
import type { AcceptResult } from "./following.ts";
import { maxSourceBackoffMs, type SourceCandidates, SourceSelector } from "./source-selector.ts";
import { TimeoutBackoff } from "./timeout-backoff.ts";

/** Election timeouts to wait for the first response to a subscription. */
const openElectionTimeouts = 2;
/** Election timeouts without a known leader after which the source may be partitioned. */
const leaderlessElectionTimeouts = 2;
const missedHeartbeats = 3;
/** Heartbeat intervals after a frame during which the subscription needs no tick. */
const quietHeartbeats = 2.5;
/** How long this node and its source may stay behind the rest of the cluster. */
const lagMs = 2_000;
/** A candidate that takes longer to report its log position is no better than a lagging source. */
const positionTimeoutMs = 2_000;
/** Jittered delay between attempts, so that a list of dead sources causes no busy loop. */
const attemptPauseMs = 20;
const leaderlessPauseMs = 500;
/** Election timeouts after which a follower of a relay or of the leader tries another voter. */
const rebalanceElectionTimeouts = 2;
/** The rebalance interval doubles up to this limit, because voters may stay full forever. */
const maxRebalanceMs = 600_000;
const idleMs = 60_000;

export type FollowLoopOptions = {
  readonly raft: Pick<
    Raft,
    "commitIndex" | "leader" | "termAt" | "acceptCommitted" | "acceptSnapshot"
  >;
  /** Whether this node needs a source, because no leader replicates to it. */
  readonly shouldFollow: () => boolean;
  readonly candidates: () => SourceCandidates;
  /** The highest index that any node reports. */
  readonly knownHead: ReadableCell<number> | undefined;
  readonly open: RaftTransport["openStream"];
  readonly request: RaftTransport["request"];
  /** Called before a frame is handled, to deliver the ticks that have passed since the last. */
  readonly catchUp: () => void;
  /** Called when entries or a snapshot were accepted, or the source changed. */
  readonly onChange: () => void;
  /** Called when accepting data violated an invariant, which stops the log. */
  readonly onFatal: (error: unknown) => void;
  readonly timing: RaftTiming;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly snapshotAttemptMs: number;
  readonly checkSnapshot?: (data: Uint8Array) => void;
  readonly signal: AbortSignal;
};

/** The reason why a subscription ended. */
type EndReason =
  | { readonly kind: "not_needed" | "resubscribe" | "rebalance" }
  | { readonly kind: "redirect"; readonly nodes: readonly NodeId[] }
  | { readonly kind: "failed"; readonly why: string; readonly pauseMs?: number };

class SubscriptionEndedError extends Error {
  readonly endReason: EndReason;

  constructor(endReason: EndReason) {
    super(
      `The log subscription ended: ${endReason.kind}. The follower subscribes again if it needs to.`,
    );
    this.endReason = endReason;
  }
}

type Attempt = {
  readonly source: NodeId;
  readonly abort: AbortController;
  lastFrameTick: number;
  timeoutTicks: number;
  /** Ticks after a frame in which the next one normally arrives. */
  quietTicks: number;
  leaderAtTick: number;
  /** The commit index that the source last reported. */
  sourceCommitIndex: number;
  isServed: boolean;
  isFetching: boolean;
  /** When to try a better source. */
  readonly rebalanceAtTick: number;
};

/**
 * Replicates from a source while no leader sends this node the log. Every subscription starts after
 * the local commit index, so switching sources neither skips nor repeats entries.
 */
export class FollowLoop {
  readonly done: Promise<void>;
  readonly #options: FollowLoopOptions;
  readonly #selector: SourceSelector;
  readonly #snapshots: SnapshotReceiver;
  readonly #wakeup = new Wakeup();
  readonly #silenceBackoff: TimeoutBackoff;
  readonly #lagBackoff: TimeoutBackoff;
  #attempt: Attempt | undefined;
  #tick = 0;
  #lag: { readonly head: number; readonly sinceTick: number } | undefined;
  /** The voters that were asked for their position since this node fell behind `head`. */
  #asked = { head: 0, nodes: new Set<NodeId>() };
  #fetched: PromiseWithResolvers<void> | undefined;
  #rebalanceTicks: number;

  constructor(options: FollowLoopOptions) {
    const { clock, logger, signal, snapshotAttemptMs, checkSnapshot, request } = options;
    this.#options = options;
    this.#selector = new SourceSelector(options.random);
    this.#silenceBackoff = new TimeoutBackoff(options.timing.tickMs);
    this.#lagBackoff = new TimeoutBackoff(options.timing.tickMs);
    this.#rebalanceTicks = rebalanceElectionTimeouts * options.timing.electionTicks;
    this.#snapshots = new SnapshotReceiver({
      clock,
      logger,
      signal,
      attemptMs: snapshotAttemptMs,
      request,
      ...(checkSnapshot === undefined ? {} : { check: checkSnapshot }),
      onSnapshot: (from, term, snapshot) => {
        try {
          this.#accept(from, (raft) => raft.acceptSnapshot({ ...snapshot, term }));
          this.#fetched?.resolve();
        } catch (error) {
          this.#fetched?.reject(error);
        }
      },
      onFailed: (error) => this.#fetched?.reject(error),
    });
    this.done = this.#run();
  }

  /** The current replication source. */
  get source(): NodeId | undefined {
    return this.#attempt?.isServed === true ? this.#attempt.source : undefined;
  }

  /** Whether a subscription is active or being opened. */
  get isFollowing(): boolean {
    return this.#attempt !== undefined;
  }

  /** Ticks until the subscription must be checked. While frames arrive, those deliver the ticks. */
  get ticksUntilDue(): number {
    const attempt = this.#attempt;
    if (attempt === undefined) return Number.POSITIVE_INFINITY;
    const quietTicksLeft = attempt.lastFrameTick + attempt.quietTicks - this.#tick;
    return Math.max(quietTicksLeft, this.#options.timing.heartbeatTicks);
  }

  /** Starts or ends the subscription according to `shouldFollow`. */
  reconcile(): void {
    const shouldFollow = this.#options.shouldFollow();
    if (shouldFollow && this.#attempt === undefined) this.#wakeup.wake();
    if (!shouldFollow) this.#unsubscribe({ kind: "not_needed" });
  }

  tick(): void {
    this.#tick += 1;
    this.reconcile();
    const attempt = this.#attempt;
    if (attempt === undefined || attempt.isFetching) return;
    const { timing } = this.#options;
    // A source that has never responded is more likely dead than slow.
    const factor = attempt.isServed ? this.#silenceBackoff.factorAt(this.#tick) : 1;
    if (this.#tick - attempt.lastFrameTick > factor * attempt.timeoutTicks) {
      if (attempt.isServed && !attempt.abort.signal.aborted)
        this.#silenceBackoff.recordExpiry(this.#tick);
      this.#unsubscribe({ kind: "failed", why: "it stopped responding" });
    }
    if (this.#options.raft.leader !== undefined) attempt.leaderAtTick = this.#tick;
    const leaderlessTicks = factor * leaderlessElectionTimeouts * timing.electionTicks;
    if (this.#tick - attempt.leaderAtTick > leaderlessTicks) {
      this.#unsubscribe({ kind: "failed", why: "it knows no leader", pauseMs: leaderlessPauseMs });
    }
    this.#checkLag(attempt);
    if (attempt.isServed && this.#tick >= attempt.rebalanceAtTick) this.#maybeRebalance(attempt);
  }

  async #run(): Promise<void> {
    const { clock, random, signal, shouldFollow, candidates, logger } = this.#options;
    /** The working relay that this node has just left to try a voter. */
    let relay: NodeId | undefined;
    while (!signal.aborted) {
      this.#wakeup.reset();
      if (!shouldFollow()) {
        await this.#wakeup.wait(clock, { atMostMs: idleMs, signal });
        continue;
      }
      const next = this.#selector.next(candidates(), clock.monotonic());
      if ("waitMs" in next) {
        await clock.sleep(next.waitMs, { signal }).catch(() => undefined);
        continue;
      }
      const { source } = next;
      let endReason = await this.#follow(source);
      while (endReason.kind === "resubscribe" && shouldFollow())
        endReason = await this.#follow(source);
      if (endReason.kind === "redirect") {
        // A full source may have capacity later, so it only goes into backoff.
        this.#selector.recordFailure(source, clock.monotonic());
        // Another relay would be no better, and each new connection costs an anti-entropy exchange.
        this.#selector.suggest(relay === undefined ? endReason.nodes : [relay]);
      }
      relay = endReason.kind === "rebalance" && source !== candidates().leader ? source : undefined;
      if (endReason.kind !== "failed" || signal.aborted) continue;
      logger.info({ feeder: source, why: endReason.why }, "dropped replication source");
      this.#selector.recordFailure(
        source,
        clock.monotonic(),
        endReason.pauseMs ?? maxSourceBackoffMs,
      );
      const pauseMs = attemptPauseMs * (0.5 + random.next());
      await clock.sleep(pauseMs, { signal }).catch(() => undefined);
    }
  }

  /** Runs one subscription until it ends. */
  async #follow(source: NodeId): Promise<EndReason> {
    const { signal, open, timing, onChange, random } = this.#options;
    const abort = new AbortController();
    const attempt: Attempt = {
      source,
      abort,
      lastFrameTick: this.#tick,
      timeoutTicks: openElectionTimeouts * timing.electionTicks,
      quietTicks: 0,
      leaderAtTick: this.#tick,
      sourceCommitIndex: 0,
      isServed: false,
      isFetching: false,
      rebalanceAtTick: this.#tick + this.#rebalanceTicks * (0.5 + random.next()),
    };
    this.#attempt = attempt;
    const combined = AbortSignal.any([signal, abort.signal]);
    let stream: PeerStream | undefined;
    try {
      stream = await open(source, { signal: combined });
      const { raft } = this.#options;
      const index = raft.commitIndex;
      await stream.send(encodeFollow({ index, term: raft.termAt(index) ?? 0 }), {
        signal: combined,
      });
      return await this.#read(stream, attempt, combined);
    } catch (error) {
      const cause: unknown = abort.signal.aborted ? abort.signal.reason : error;
      if (cause instanceof SubscriptionEndedError) return cause.endReason;
      return { kind: "failed", why: messageOf(error) };
    } finally {
      this.#attempt = undefined;
      stream?.abort(
        new RaftError("stopped", "The follower ended its subscription. No action is needed."),
      );
      onChange();
    }
  }

  async #read(stream: PeerStream, attempt: Attempt, signal: AbortSignal): Promise<EndReason> {
    // Reading takes no signal, so abort the stream to end the read.
    const reason: () => Error = () =>
      signal.reason instanceof Error ? signal.reason : new Error("The follower stopped.");
    const abortStream = () => stream.abort(reason());
    signal.addEventListener("abort", abortStream, { once: true });
    try {
      for await (const frame of stream.frames()) {
        this.#options.catchUp();
        signal.throwIfAborted();
        attempt.lastFrameTick = this.#tick;
        const endReason = await this.#handleFrame(attempt, decodeFeed(frame), signal);
        if (endReason !== undefined) return endReason;
      }
      signal.throwIfAborted();
      return { kind: "failed", why: "it closed the stream" };
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      signal.removeEventListener("abort", abortStream);
    }
  }

  /** Handles one frame. Returns a reason if the subscription ends. */
  async #handleFrame(
    attempt: Attempt,
    frame: FeedFrame,
    signal: AbortSignal,
  ): Promise<EndReason | undefined> {
    const { source } = attempt;
    switch (frame.kind) {
      case "entries":
        this.#acceptEntries(attempt, frame);
        return undefined;
      case "snapshot":
        await this.#fetch(attempt, frame, signal);
        return { kind: "resubscribe" };
      case "redirect":
        return frame;
      case "behind":
        return { kind: "failed", why: "it is behind this node or partitioned" };
      default:
        throw this.#reportDivergence(source);
    }
  }

  #acceptEntries(attempt: Attempt, frame: Extract<FeedFrame, { readonly kind: "entries" }>): void {
    const { timing, onChange } = this.#options;
    const { source } = attempt;
    const { leader } = frame;
    const result = this.#accept(source, (raft) =>
      raft.acceptCommitted({
        ...frame,
        leader: leader && {
          node: leader.node,
          ageTicks: Math.ceil(leader.ageMs / timing.tickMs),
        },
      }),
    );
    if (result === "gap") throw malformedMessageError(`Node ${source} skipped entries.`);
    attempt.sourceCommitIndex = frame.commitIndex;
    const allowedTicks = Math.ceil((missedHeartbeats * frame.heartbeatMs) / timing.tickMs);
    // Ticks may be delivered up to one heartbeat interval late.
    attempt.timeoutTicks = allowedTicks + timing.heartbeatTicks;
    attempt.quietTicks = Math.ceil((quietHeartbeats * frame.heartbeatMs) / timing.tickMs);
    if (attempt.isServed) return;
    attempt.isServed = true;
    this.#selector.recordSuccess(source);
    this.#options.logger.info(
      { feeder: source, index: frame.previous.index },
      "following replication source",
    );
    onChange();
  }

  async #fetch(
    attempt: Attempt,
    frame: Extract<FeedFrame, { readonly kind: "snapshot" }>,
    signal: AbortSignal,
  ): Promise<void> {
    const fetched = Promise.withResolvers<void>();
    this.#fetched = fetched;
    attempt.isFetching = true;
    this.#snapshots.offer(attempt.source, { ...frame, kind: "snapshot_offer" });
    await raceAbort(fetched.promise, signal);
  }

  /** Passes data to the Raft core. A violated invariant is fatal to the log. */
  #accept(source: NodeId, accept: (raft: FollowLoopOptions["raft"]) => AcceptResult): AcceptResult {
    const { raft, onFatal, onChange } = this.#options;
    let result: AcceptResult;
    try {
      result = accept(raft);
    } catch (error) {
      onFatal(error);
      throw error;
    }
    if (result === "diverged") throw this.#reportDivergence(source);
    if (result === "refused") {
      const why = "this node is campaigning, or received an implausible term";
      throw new SubscriptionEndedError({ kind: "failed", why, pauseMs: leaderlessPauseMs });
    }
    onChange();
    return result;
  }

  #reportDivergence(source: NodeId): Error {
    const { logger, raft } = this.#options;
    const index = raft.commitIndex;
    logger.error(
      { feeder: source, index },
      "log of replication source has diverged; if this happens with every source, rejoin this node",
    );
    return new SubscriptionEndedError({
      kind: "failed",
      why: "its log has diverged; if every source reports this, this node must rejoin the cluster",
    });
  }

  #unsubscribe(endReason: EndReason): void {
    this.#attempt?.abort.abort(new SubscriptionEndedError(endReason));
  }

  /** Moves to a non-leader voter if this node initially knew none or found them full. */
  #maybeRebalance({ source }: Attempt): void {
    const { candidates, clock, timing } = this.#options;
    const { voters, leader } = candidates();
    const better = voters.filter((node) => node !== leader);
    const isAvailable = (node: NodeId) => this.#selector.isAvailable(node, clock.monotonic());
    if (better.includes(source) || !better.some(isAvailable)) return;
    this.#rebalanceTicks = Math.min(2 * this.#rebalanceTicks, maxRebalanceMs / timing.tickMs);
    this.#unsubscribe({ kind: "rebalance" });
  }

  /**
   * Uses gossip to detect a source that responds normally but lags behind the cluster. A source that
   * has more to send does not lag: then this node is the slow one.
   */
  #checkLag(attempt: Attempt): void {
    const { raft, knownHead, timing } = this.#options;
    if (this.#lag === undefined || raft.commitIndex >= this.#lag.head) {
      const head = knownHead?.get() ?? 0;
      this.#lag = head > raft.commitIndex ? { head, sinceTick: this.#tick } : undefined;
      return;
    }
    const allowedTicks = (lagMs / timing.tickMs) * this.#lagBackoff.factorAt(this.#tick);
    if (this.#tick - this.#lag.sinceTick <= allowedTicks || !this.#isStuck(attempt)) return;
    const { head } = this.#lag;
    this.#lag = undefined;
    this.#lagBackoff.recordExpiry(this.#tick);
    void this.#switchIfAhead(attempt, head);
  }

  /** Whether this node has all that its source has reported as committed. */
  #isStuck({ isServed, sourceCommitIndex }: Attempt): boolean {
    return isServed && sourceCommitIndex <= this.#options.raft.commitIndex;
  }

  /**
   * Asks another voter for its log position, and switches to it only if it has `head`. In an
   * overloaded cluster every source lags, and a new subscription would only add to the load.
   */
  async #switchIfAhead(attempt: Attempt, head: number): Promise<void> {
    const { raft } = this.#options;
    const voter = this.#selectVoterToAsk(attempt.source, head);
    if (voter === undefined) return;
    const lastIndex = await this.#fetchLastIndex(voter);
    if (lastIndex === undefined || lastIndex < head) return;
    // If this node was the slow one, it has read the source's waiting frames by now.
    const isStillLagging = raft.commitIndex < head && this.#isStuck(attempt);
    if (this.#attempt !== attempt || !isStillLagging) return;
    this.#selector.suggest([voter]);
    this.#unsubscribe({ kind: "failed", why: "it lags behind the cluster" });
  }

  /** Takes the voters in turn while this node stays behind, and the leader last. */
  #selectVoterToAsk(source: NodeId, head: number): NodeId | undefined {
    const { raft, candidates, random } = this.#options;
    const { voters, leader } = candidates();
    const others = voters.filter((node) => node !== source);
    const hasAskedAll = others.every((node) => this.#asked.nodes.has(node));
    if (hasAskedAll || raft.commitIndex >= this.#asked.head)
      this.#asked = { head, nodes: new Set() };
    const unasked = others.filter((node) => !this.#asked.nodes.has(node));
    const preferred = unasked.filter((node) => node !== leader);
    const voter = preferred[randomBelow(random, preferred.length)] ?? unasked[0];
    if (voter !== undefined) this.#asked.nodes.add(voter);
    return voter;
  }

  /** Returns undefined if the node does not respond promptly. */
  async #fetchLastIndex(node: NodeId): Promise<number | undefined> {
    const { request, clock, signal } = this.#options;
    using limit = deadline(clock, { timeoutMs: positionTimeoutMs, signal });
    try {
      const body = encodeLeaderRpc({ kind: "position" });
      const response = decodeLeaderResponse(await request(node, body, { signal: limit.signal }));
      return response.kind === "position" ? response.index : undefined;
    } catch {
      return undefined;
    }
  }
}
