// Keeps a log follower subscribed to a replication source, and switches when the source fails or
// lags.

import {
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
  type Random,
  type ReadableCell,
  raceAbort,
  Wakeup,
} from "../../lib/index.ts";
import type { PeerStream } from "../../transport/index.ts";
import type { Raft } from "../raft.ts";
import { RaftError } from "../raft-error.ts";
import { SnapshotReceiver } from "../runner/snapshot-transfer.ts";
import type { RaftTiming } from "../timing.ts";
import type { RaftTransport } from "../transport.ts";
import { decodeFeed, encodeFollow, type FeedFrame } from "./feed-codec.ts";
import { type FeederCandidates, FeederChoice, maxPauseMs } from "./feeder-choice.ts";
import type { TakeResult } from "./following.ts";

/** Election timeouts to wait for the first response to a subscription. */
const openElections = 2;
/** Election timeouts without a known leader after which the source may be partitioned. */
const leaderlessElections = 2;
const missedHeartbeats = 3;
/** How long this node and its source may stay behind the rest of the cluster. */
const lagMs = 2_000;
/** Jittered delay between attempts, so that a list of dead sources causes no busy loop. */
const attemptPauseMs = 20;
const leaderlessPauseMs = 500;
/** Election timeouts after which a follower of a relay or of the leader tries another voter. */
const betterElections = 2;
/** The rebalance interval doubles up to this limit, because voters may stay full forever. */
const maxBetterMs = 600_000;
const idleMs = 60_000;

export type FollowLoopOptions = {
  readonly raft: Pick<Raft, "commitIndex" | "leader" | "termAt" | "takeCommitted" | "takeSnapshot">;
  /** Whether this node needs a source, because no leader replicates to it. */
  readonly isWanted: () => boolean;
  readonly candidates: () => FeederCandidates;
  /** The highest index that any node reports. */
  readonly knownHead: ReadableCell<number> | undefined;
  readonly open: RaftTransport["openStream"];
  readonly request: RaftTransport["request"];
  /** Called when entries or a snapshot were accepted, or the source changed. */
  readonly onChange: () => void;
  /** Called when accepting data violated an invariant, which stops the log. */
  readonly onBroken: (error: unknown) => void;
  readonly timing: RaftTiming;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly snapshotAttemptMs: number;
  readonly checkSnapshot?: (data: Uint8Array) => void;
  readonly signal: AbortSignal;
};

/** The reason why a subscription ended. */
type Leaving =
  | { readonly kind: "not_needed" | "resubscribe" | "rebalance" }
  | { readonly kind: "redirect"; readonly nodes: readonly NodeId[] }
  | { readonly kind: "failed"; readonly why: string; readonly pauseMs?: number };

class LeavingError extends Error {
  readonly leaving: Leaving;

  constructor(leaving: Leaving) {
    super(`The log subscription ended: ${leaving.kind}.`);
    this.leaving = leaving;
  }
}

type Attempt = {
  readonly feeder: NodeId;
  readonly abort: AbortController;
  heardAtTick: number;
  silenceTicks: number;
  leaderAtTick: number;
  /** The commit index that the source last reported. */
  feederCommitIndex: number;
  isServed: boolean;
  isFetching: boolean;
  /** When to try a better source. */
  readonly betterAtTick: number;
};

/**
 * Replicates from a source while no leader sends this node the log. Every subscription starts after
 * the local commit index, so switching sources neither skips nor repeats entries.
 */
export class FollowLoop {
  readonly done: Promise<void>;
  readonly #options: FollowLoopOptions;
  readonly #choice: FeederChoice;
  readonly #snapshots: SnapshotReceiver;
  readonly #wakeup = new Wakeup();
  #attempt: Attempt | undefined;
  #tick = 0;
  #lag: { readonly head: number; readonly sinceTick: number } | undefined;
  #fetched: PromiseWithResolvers<void> | undefined;
  #betterTicks: number;

  constructor(options: FollowLoopOptions) {
    const { clock, logger, signal, snapshotAttemptMs, checkSnapshot, request } = options;
    this.#options = options;
    this.#choice = new FeederChoice(options.random);
    this.#betterTicks = betterElections * options.timing.electionTicks;
    this.#snapshots = new SnapshotReceiver({
      clock,
      logger,
      signal,
      attemptMs: snapshotAttemptMs,
      request,
      ...(checkSnapshot === undefined ? {} : { check: checkSnapshot }),
      onSnapshot: (from, term, snapshot) => {
        try {
          this.#take(from, (raft) => raft.takeSnapshot({ ...snapshot, term }));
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
  get feeder(): NodeId | undefined {
    return this.#attempt?.isServed === true ? this.#attempt.feeder : undefined;
  }

  /** Whether a subscription is active or being opened. */
  get isFollowing(): boolean {
    return this.#attempt !== undefined;
  }

  /** Starts or ends the subscription according to `shouldFollow`. */
  look(): void {
    const isWanted = this.#options.isWanted();
    if (isWanted && this.#attempt === undefined) this.#wakeup.wake();
    if (!isWanted) this.#leave({ kind: "not_needed" });
  }

  tick(): void {
    this.#tick += 1;
    this.look();
    const attempt = this.#attempt;
    if (attempt === undefined || attempt.isFetching) return;
    const { timing } = this.#options;
    if (this.#tick - attempt.heardAtTick > attempt.silenceTicks) {
      this.#leave({ kind: "failed", why: "it stopped responding" });
    }
    if (this.#options.raft.leader !== undefined) attempt.leaderAtTick = this.#tick;
    if (this.#tick - attempt.leaderAtTick > leaderlessElections * timing.electionTicks) {
      this.#leave({ kind: "failed", why: "it knows no leader", pauseMs: leaderlessPauseMs });
    }
    this.#watchLag(attempt);
    if (attempt.isServed && this.#tick >= attempt.betterAtTick) this.#considerBetter(attempt);
  }

  async #run(): Promise<void> {
    const { clock, random, signal, isWanted, candidates, logger } = this.#options;
    while (!signal.aborted) {
      this.#wakeup.reset();
      if (!isWanted()) {
        await this.#wakeup.wait(clock, { atMostMs: idleMs, signal });
        continue;
      }
      const next = this.#choice.next(candidates(), clock.monotonic());
      if ("waitMs" in next) {
        await clock.sleep(next.waitMs, { signal }).catch(() => undefined);
        continue;
      }
      const { feeder } = next;
      let leaving = await this.#follow(feeder);
      while (leaving.kind === "resubscribe" && isWanted()) leaving = await this.#follow(feeder);
      if (leaving.kind === "redirect") {
        // A full source may have capacity later, so it only goes into backoff.
        this.#choice.failed(feeder, clock.monotonic());
        this.#choice.suggest(leaving.nodes);
      }
      if (leaving.kind !== "failed" || signal.aborted) continue;
      logger.info({ feeder, why: leaving.why }, "dropped replication source");
      this.#choice.failed(feeder, clock.monotonic(), leaving.pauseMs ?? maxPauseMs);
      const pauseMs = attemptPauseMs * (0.5 + random.next());
      await clock.sleep(pauseMs, { signal }).catch(() => undefined);
    }
  }

  /** Runs one subscription until it ends. */
  async #follow(feeder: NodeId): Promise<Leaving> {
    const { signal, open, timing, onChange, random } = this.#options;
    const abort = new AbortController();
    const attempt: Attempt = {
      feeder,
      abort,
      heardAtTick: this.#tick,
      silenceTicks: openElections * timing.electionTicks,
      leaderAtTick: this.#tick,
      feederCommitIndex: 0,
      isServed: false,
      isFetching: false,
      betterAtTick: this.#tick + this.#betterTicks * (0.5 + random.next()),
    };
    this.#attempt = attempt;
    const either = AbortSignal.any([signal, abort.signal]);
    let stream: PeerStream | undefined;
    try {
      stream = await open(feeder, { signal: either });
      const { raft } = this.#options;
      const index = raft.commitIndex;
      await stream.send(encodeFollow({ index, term: raft.termAt(index) ?? 0 }), { signal: either });
      return await this.#read(stream, attempt, either);
    } catch (error) {
      const cause: unknown = abort.signal.aborted ? abort.signal.reason : error;
      if (cause instanceof LeavingError) return cause.leaving;
      return { kind: "failed", why: messageOf(error) };
    } finally {
      this.#attempt = undefined;
      stream?.abort(new RaftError("stopped", "The follower ended its subscription."));
      onChange();
    }
  }

  async #read(stream: PeerStream, attempt: Attempt, signal: AbortSignal): Promise<Leaving> {
    // Reading takes no signal, so abort the stream to end the read.
    const reason: () => Error = () =>
      signal.reason instanceof Error ? signal.reason : new Error("The follower stopped.");
    const cut = () => stream.abort(reason());
    signal.addEventListener("abort", cut, { once: true });
    try {
      for await (const frame of stream.frames()) {
        signal.throwIfAborted();
        attempt.heardAtTick = this.#tick;
        const leaving = await this.#consider(attempt, decodeFeed(frame), signal);
        if (leaving !== undefined) return leaving;
      }
      signal.throwIfAborted();
      return { kind: "failed", why: "it closed the stream" };
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      signal.removeEventListener("abort", cut);
    }
  }

  /** Handles one frame. Returns a reason if the subscription ends. */
  async #consider(
    attempt: Attempt,
    frame: FeedFrame,
    signal: AbortSignal,
  ): Promise<Leaving | undefined> {
    const { feeder } = attempt;
    switch (frame.kind) {
      case "entries":
        this.#takeEntries(attempt, frame);
        return undefined;
      case "snapshot":
        await this.#fetch(attempt, frame, signal);
        return { kind: "resubscribe" };
      case "redirect":
        return frame;
      case "behind":
        return { kind: "failed", why: "it is behind this node or partitioned" };
      default:
        throw this.#diverged(feeder);
    }
  }

  #takeEntries(attempt: Attempt, frame: Extract<FeedFrame, { readonly kind: "entries" }>): void {
    const { timing, onChange } = this.#options;
    const { feeder } = attempt;
    const { leader } = frame;
    const result = this.#take(feeder, (raft) =>
      raft.takeCommitted({
        ...frame,
        leader: leader && {
          node: leader.node,
          ageTicks: Math.ceil(leader.ageMs / timing.tickMs),
        },
      }),
    );
    if (result === "gap")
      throw new RaftError("malformed_message", `Node ${feeder} skipped entries.`);
    attempt.feederCommitIndex = frame.commitIndex;
    const allowedTicks = Math.ceil((missedHeartbeats * frame.heartbeatMs) / timing.tickMs);
    // Ticks may be delivered up to one heartbeat interval late.
    attempt.silenceTicks = allowedTicks + timing.heartbeatTicks;
    if (attempt.isServed) return;
    attempt.isServed = true;
    this.#choice.worked(feeder);
    this.#options.logger.info(
      { feeder, index: frame.previous.index },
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
    this.#snapshots.offer(attempt.feeder, { ...frame, kind: "snapshot_offer" });
    await raceAbort(fetched.promise, signal);
  }

  /** Passes data to the Raft core. A violated invariant is fatal to the log. */
  #take(feeder: NodeId, take: (raft: FollowLoopOptions["raft"]) => TakeResult): TakeResult {
    const { raft, onBroken, onChange } = this.#options;
    let result: TakeResult;
    try {
      result = take(raft);
    } catch (error) {
      onBroken(error);
      throw error;
    }
    if (result === "diverged") throw this.#diverged(feeder);
    if (result === "refused") {
      const why = "this node is campaigning, or received an implausible term";
      throw new LeavingError({ kind: "failed", why, pauseMs: leaderlessPauseMs });
    }
    onChange();
    return result;
  }

  #diverged(feeder: NodeId): Error {
    const { logger, raft } = this.#options;
    const index = raft.commitIndex;
    logger.error({ feeder, index }, "log of replication source has diverged");
    return new LeavingError({
      kind: "failed",
      why: "its log has diverged; if every source reports this, this node must rejoin the cluster",
    });
  }

  #leave(leaving: Leaving): void {
    this.#attempt?.abort.abort(new LeavingError(leaving));
  }

  /** Moves to a non-leader voter if this node initially knew none or found them full. */
  #considerBetter({ feeder }: Attempt): void {
    const { candidates, clock, timing } = this.#options;
    const { voters, leader } = candidates();
    const better = voters.filter((node) => node !== leader);
    const isFree = (node: NodeId) => this.#choice.isFree(node, clock.monotonic());
    if (better.includes(feeder) || !better.some(isFree)) return;
    this.#betterTicks = Math.min(2 * this.#betterTicks, maxBetterMs / timing.tickMs);
    this.#leave({ kind: "rebalance" });
  }

  /** Uses gossip to detect a source that responds normally but lags behind the cluster. */
  #watchLag(attempt: Attempt): void {
    const { raft, knownHead, timing } = this.#options;
    const head = knownHead?.get() ?? 0;
    const { commitIndex } = raft;
    if (this.#lag === undefined || commitIndex >= this.#lag.head) {
      this.#lag = head > commitIndex ? { head, sinceTick: this.#tick } : undefined;
    } else if (
      this.#tick - this.#lag.sinceTick > lagMs / timing.tickMs &&
      attempt.feederCommitIndex <= commitIndex
    ) {
      this.#lag = undefined;
      this.#leave({ kind: "failed", why: "it lags behind the cluster" });
    }
  }
}
