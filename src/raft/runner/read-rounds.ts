// Batches linearizable reads into ReadIndex rounds, on the leader and on other nodes.

import type { Abortable, Clock, NodeId } from "../../lib/index.ts";
import type { ReadRequest, ReadResponse } from "../message.ts";
import { RaftError } from "../raft-error.ts";
import type { ConfirmedRead } from "../ready.ts";
import { isSameLeadership, type Leadership, noQuorumError } from "./pending-proposals.ts";

/** Maximum number of pending reads, local and forwarded. */
export const maxWaitingReads = 4_096;
/** Maximum concurrent rounds. Each covers all reads that were waiting when it started. */
export const maxReadRounds = 16;
/** Ticks before a rejected round is retried. */
const retryTicks = 1;

type Waiter = {
  /** Whether another node forwarded the read to this node as leader. */
  readonly isRemote: boolean;
  readonly deadlineMs: number;
  readonly resolve: (index: number) => void;
  readonly reject: (error: unknown) => void;
};

type Round = {
  readonly leadership: Leadership;
  readonly startTick: number;
  readonly waiters: readonly Waiter[];
};

export type ReadRoundsOptions = {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Ticks after which an unanswered round is abandoned and its reads are requeued. */
  readonly responseTimeoutTicks: number;
  /**
   * Unique per process across the cluster, so that a late response to an earlier process cannot
   * confirm a later read.
   */
  readonly session: string;
  /** Starts a round on the local leader and returns its context. */
  readonly startRound: () => number | undefined;
  readonly isLeader: () => boolean;
  readonly appliedIndex: () => number;
  readonly send: (to: NodeId, message: ReadRequest | ReadResponse) => void;
  /** Schedules a `flush`. */
  readonly wake: () => void;
};

/**
 * Linearizable reads (dissertation §6.4). The leader runs its own rounds, and other nodes request
 * an index from it. Reads that arrive during a round share the next one, which costs two messages
 * per member for any number of reads. A new round may start on each tick, so that reads over slow
 * links do not queue behind each other.
 */
export class ReadRounds {
  readonly #options: ReadRoundsOptions;
  /** All unsettled reads. */
  readonly #live = new Set<Waiter>();
  /** Reads queued for the next round. */
  readonly #waiting = new Set<Waiter>();
  /** Rounds in flight, keyed by context on the leader and by round id elsewhere. */
  readonly #rounds = new Map<string, Round>();
  /** Confirmed reads, with the index that must be applied first. */
  readonly #confirmed = new Map<Waiter, number>();
  #count = 0;
  #tick = 0;
  #notBeforeTick = 0;

  constructor(options: ReadRoundsOptions) {
    this.#options = options;
  }

  /**
   * Resolves to an index that covers everything committed before the call, once this node has
   * applied it. @throws RaftError `no_quorum`, `overloaded`.
   */
  read({ signal }: Abortable): Promise<number> {
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#isFull) return Promise.reject(overloadedError());
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    const waiter = this.#add({ isRemote: false, resolve, reject });
    const abort = () => this.#fail(waiter, signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    return promise.finally(() => signal.removeEventListener("abort", abort));
  }

  /** Handles a read that another node forwarded to this node as leader. */
  handleRequest(from: NodeId, { round }: ReadRequest): void {
    const { isLeader, send } = this.#options;
    const respond = (index: number | null) => send(from, { kind: "read_answer", round, index });
    if (!isLeader() || this.#isFull) respond(null);
    else this.#add({ isRemote: true, resolve: respond, reject: () => respond(null) });
  }

  /** Handles the leader's response. Ignored unless it matches a round in flight. */
  handleResponse(from: NodeId, { round: roundId, index }: ReadResponse): void {
    const round = this.#rounds.get(roundId);
    if (round?.leadership.leader !== from) return;
    if (index !== null) {
      this.#confirm(roundId, index);
      return;
    }
    this.#notBeforeTick = this.#tick + retryTicks;
    this.#abandon(roundId, round);
  }

  /** Completes the rounds that the local core confirmed as leader. */
  confirm(reads: readonly ConfirmedRead[]): void {
    for (const { context, index } of reads) this.#confirm(String(context), index);
  }

  get isWaiting(): boolean {
    return this.#live.size > 0;
  }

  /** Abandons rounds sent to a former leader, starts a new round, and resolves applied reads. */
  flush(leadership: Leadership | undefined): void {
    for (const [roundId, round] of this.#rounds) {
      if (!isSameLeadership(round.leadership, leadership)) this.#abandon(roundId, round);
    }
    if (this.#waiting.size > 0 && leadership !== undefined && this.#mayStart)
      this.#start(leadership);
    this.#settle();
  }

  tick({ isLeaderless }: { readonly isLeaderless: boolean }): void {
    const { clock, responseTimeoutTicks } = this.#options;
    this.#tick += 1;
    for (const [roundId, round] of this.#rounds) {
      if (round.startTick + responseTimeoutTicks < this.#tick) this.#abandon(roundId, round);
    }
    const now = clock.monotonic();
    for (const waiter of this.#live) {
      if (isLeaderless) this.#fail(waiter, noQuorumError("no leader can be found"));
      else if (now >= waiter.deadlineMs) {
        this.#fail(waiter, noQuorumError("the leader did not confirm a read in time"));
      }
    }
  }

  failAll(error: unknown): void {
    for (const waiter of this.#live) this.#fail(waiter, error);
    this.#rounds.clear();
  }

  get #isFull(): boolean {
    return this.#live.size >= maxWaitingReads;
  }

  get #mayStart(): boolean {
    if (this.#tick < this.#notBeforeTick || this.#rounds.size >= maxReadRounds) return false;
    return [...this.#rounds.values()].every(({ startTick }) => startTick < this.#tick);
  }

  #add(waiter: Omit<Waiter, "deadlineMs">): Waiter {
    const { clock, timeoutMs, wake } = this.#options;
    const added = { ...waiter, deadlineMs: clock.monotonic() + timeoutMs };
    this.#live.add(added);
    this.#waiting.add(added);
    wake();
    return added;
  }

  #start(leadership: Leadership): void {
    const { self, session, startRound, send } = this.#options;
    const isOwn = leadership.leader === self;
    if (!isOwn) this.#refuseRemote();
    const waiters = [...this.#waiting];
    if (waiters.length === 0) return;
    const context = isOwn ? startRound() : undefined;
    if (isOwn && context === undefined) {
      this.#notBeforeTick = this.#tick + retryTicks;
      return;
    }
    this.#count += 1;
    const roundId = context === undefined ? `${session}:${this.#count}` : String(context);
    this.#waiting.clear();
    this.#rounds.set(roundId, { leadership, startTick: this.#tick, waiters });
    if (!isOwn) send(leadership.leader, { kind: "read_request", round: roundId });
  }

  /** Rejects forwarded reads after losing leadership. Their senders retry with the new leader. */
  #refuseRemote(): void {
    for (const waiter of this.#waiting) {
      if (waiter.isRemote) this.#fail(waiter, undefined);
    }
  }

  #confirm(roundId: string, index: number): void {
    const round = this.#rounds.get(roundId);
    if (round === undefined) return;
    this.#rounds.delete(roundId);
    for (const waiter of round.waiters) {
      if (this.#live.has(waiter)) this.#confirmed.set(waiter, index);
    }
    this.#settle();
    if (this.#waiting.size > 0) this.#options.wake();
  }

  #abandon(roundId: string, { waiters }: Round): void {
    this.#rounds.delete(roundId);
    for (const waiter of waiters) {
      if (this.#live.has(waiter)) this.#waiting.add(waiter);
    }
  }

  #settle(): void {
    if (this.#confirmed.size === 0) return;
    const applied = this.#options.appliedIndex();
    for (const [waiter, index] of this.#confirmed) {
      if (!waiter.isRemote && applied < index) continue;
      this.#confirmed.delete(waiter);
      this.#live.delete(waiter);
      waiter.resolve(index);
    }
  }

  #fail(waiter: Waiter, error: unknown): void {
    if (!this.#live.delete(waiter)) return;
    this.#waiting.delete(waiter);
    this.#confirmed.delete(waiter);
    waiter.reject(error);
  }
}

function overloadedError(): RaftError {
  const text = `This node already has ${maxWaitingReads} pending reads. Try again later.`;
  return new RaftError("overloaded", text);
}
