// Tracks this node's proposals and forwards them to the leader until they are applied.

import type { Abortable, Clock, NodeId } from "../../lib/index.ts";
import {
  decodeLeaderResponse,
  encodeLeaderRpc,
  encodeProposal,
  maxForwardBytes,
  maxProposalBytes,
} from "../proposal.ts";
import type { ProposeResult } from "../raft.ts";
import { RaftError } from "../raft-error.ts";
import type { ProposeOptions } from "./runner-contract.ts";

/** Maximum number of pending proposals per node. */
export const maxPendingProposals = 4_096;
/** Ticks before a rejected or lost attempt is retried. */
const retryTicks = 1;
/** A larger batch gets a request of its own, so that it does not delay votes and acknowledgements. */
const maxMessageBytes = 16 * 2 ** 10;

/** A leader and its term. When either changes, proposals sent earlier may be lost. */
export type Leadership = { readonly leader: NodeId; readonly term: number };

type Pending = {
  readonly id: string;
  readonly encoded: Uint8Array;
  readonly deadlineMs: number;
  readonly resolve: (index: number) => void;
  readonly reject: (error: unknown) => void;
  sentUnder: Leadership | undefined;
  notBeforeTick: number;
  /** If it was last sent in a message, the tick at which that counts as lost. */
  lostAtTick: number | undefined;
};

export type PendingProposalsOptions = {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Ticks after which an unanswered forwarding request or message is retried. */
  readonly responseTimeoutTicks: number;
  /** Unique per process across the cluster. */
  readonly session: string;
  readonly propose: (encoded: readonly Uint8Array[]) => ProposeResult;
  readonly request: (to: NodeId, body: Uint8Array, options: Abortable) => Promise<Uint8Array>;
  /** Sends a message on the open Raft stream, which is far cheaper than a request. */
  readonly send: (to: NodeId, encoded: readonly Uint8Array[]) => void;
  /** Schedules a `flush`. */
  readonly wake: () => void;
};

/**
 * The local proposals that this node has not applied yet. Each is sent to the current leader, and
 * again after every leader change, until it is applied here or times out. Its id prevents it from
 * being applied twice.
 */
export class PendingProposals {
  readonly #options: PendingProposalsOptions;
  readonly #pending = new Map<string, Pending>();
  readonly #requests = new Set<{
    readonly leadership: Leadership;
    readonly untilTick: number;
    readonly abort: AbortController;
  }>();
  #count = 0;
  #tick = 0;

  constructor(options: PendingProposalsOptions) {
    this.#options = options;
  }

  /** Resolves with the index at which this node applied it. */
  propose(data: Uint8Array, { signal, id: givenId }: ProposeOptions): Promise<number> {
    const { clock, session, timeoutMs } = this.#options;
    if (signal.aborted) return Promise.reject(signal.reason);
    if (data.byteLength > maxProposalBytes) {
      const text = `The change has ${data.byteLength} bytes, but the limit is ${maxProposalBytes}. Split it into smaller changes.`;
      return Promise.reject(new RaftError("too_large", text));
    }
    if (this.#pending.size >= maxPendingProposals) {
      const text = `This node already has ${maxPendingProposals} pending proposals. Try again later.`;
      return Promise.reject(new RaftError("overloaded", text));
    }
    if (givenId !== undefined && this.#pending.has(givenId)) {
      return Promise.reject(
        new RaftError("overloaded", `Proposal ${givenId} is already pending. Wait for its result.`),
      );
    }
    this.#count += 1;
    const id = givenId ?? `${session}:${this.#count.toString(36)}`;
    let encoded: Uint8Array;
    try {
      encoded = encodeProposal({ id, data });
    } catch (error) {
      return Promise.reject(error);
    }
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    this.#pending.set(id, {
      id,
      encoded,
      deadlineMs: clock.monotonic() + timeoutMs,
      resolve,
      reject,
      sentUnder: undefined,
      notBeforeTick: 0,
      lostAtTick: undefined,
    });
    const abort = () => this.#fail(id, signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    this.#options.wake();
    return promise.finally(() => signal.removeEventListener("abort", abort));
  }

  get isWaiting(): boolean {
    return this.#pending.size > 0;
  }

  /** Sends the proposals that the current leader has not received, and aborts stale requests. */
  flush(leadership: Leadership | undefined): void {
    for (const request of this.#requests) {
      const isStale =
        request.untilTick < this.#tick || !isSameLeadership(request.leadership, leadership);
      if (isStale)
        request.abort.abort(
          new RaftError(
            "leadership_lost",
            "The leader changed. The proposal is retried automatically.",
          ),
        );
    }
    if (leadership === undefined) return;
    const due = [...this.#pending.values()].filter(
      ({ sentUnder, notBeforeTick }) =>
        notBeforeTick <= this.#tick && !isSameLeadership(sentUnder, leadership),
    );
    for (const batch of splitIntoBatches(due)) {
      for (const proposal of batch) {
        proposal.sentUnder = leadership;
        proposal.lostAtTick = undefined;
      }
      if (leadership.leader === this.#options.self) this.#append(batch);
      else if (this.#fitsMessage(batch)) this.#send(batch, leadership);
      else void this.#forward(batch, leadership);
    }
  }

  /** Fails proposals that have timed out, or all of them after a long time without a leader. */
  tick({ isLeaderless }: { readonly isLeaderless: boolean }): void {
    this.#tick += 1;
    this.#retry([...this.#pending.values()].filter(({ lostAtTick }) => lostAtTick === this.#tick));
    const now = this.#options.clock.monotonic();
    for (const { id, deadlineMs } of [...this.#pending.values()]) {
      if (isLeaderless) this.#fail(id, noQuorumError("no leader can be found"));
      else if (now >= deadlineMs)
        this.#fail(id, noQuorumError("the change was not committed in time"));
    }
  }

  markApplied(id: string, index: number): void {
    this.#pending.get(id)?.resolve(index);
    this.#pending.delete(id);
  }

  /** Returns the pending ids, to check whether a restored snapshot includes them. */
  ids(): readonly string[] {
    return [...this.#pending.keys()];
  }

  failAll(error: RaftError): void {
    for (const request of this.#requests) request.abort.abort(error);
    for (const id of this.ids()) this.#fail(id, error);
  }

  #append(batch: readonly Pending[]): void {
    const result = this.#options.propose(batch.map(({ encoded }) => encoded));
    if (result.kind === "dropped") this.#retry(batch);
  }

  /** A retry uses a request, whose response tells a slow commit from a loss or a refusal. */
  #fitsMessage(batch: readonly Pending[]): boolean {
    const isRetry = batch.some(({ notBeforeTick }) => notBeforeTick > 0);
    const bytes = batch.reduce((sum, { encoded }) => sum + encoded.byteLength, 0);
    return !isRetry && bytes <= maxMessageBytes;
  }

  #send(batch: readonly Pending[], { leader }: Leadership): void {
    const { send, responseTimeoutTicks } = this.#options;
    for (const proposal of batch) proposal.lostAtTick = this.#tick + responseTimeoutTicks;
    send(
      leader,
      batch.map(({ encoded }) => encoded),
    );
  }

  async #forward(batch: readonly Pending[], leadership: Leadership): Promise<void> {
    const abort = new AbortController();
    const request = {
      leadership,
      untilTick: this.#tick + this.#options.responseTimeoutTicks,
      abort,
    };
    this.#requests.add(request);
    const proposals = batch.map(({ encoded }) => encoded);
    try {
      const body = encodeLeaderRpc({ kind: "propose", proposals });
      const response = await this.#options.request(leadership.leader, body, {
        signal: abort.signal,
      });
      if (decodeLeaderResponse(response).kind !== "accepted") this.#retry(batch);
    } catch {
      // Retry on any failure: unreachable, refused or timed out.
      this.#retry(batch);
    } finally {
      this.#requests.delete(request);
    }
  }

  #retry(batch: readonly Pending[]): void {
    for (const proposal of batch) {
      proposal.sentUnder = undefined;
      proposal.notBeforeTick = this.#tick + retryTicks;
    }
  }

  #fail(id: string, error: unknown): void {
    this.#pending.get(id)?.reject(error);
    this.#pending.delete(id);
  }
}

export function noQuorumError(cause: string): RaftError {
  return new RaftError(
    "no_quorum",
    `No quorum, so the cluster cannot accept changes: ${cause}. Running tasks are not affected. Check that a majority of the voters is up and reachable. If they are permanently lost, run: skein recover`,
  );
}

export function isSameLeadership(
  left: Leadership | undefined,
  right: Leadership | undefined,
): boolean {
  return left?.leader === right?.leader && left?.term === right?.term;
}

function splitIntoBatches(proposals: readonly Pending[]): readonly (readonly Pending[])[] {
  const batches: Pending[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const proposal of proposals) {
    const size = proposal.encoded.byteLength + 16;
    if (bytes + size > maxForwardBytes) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)?.push(proposal);
    bytes += size;
  }
  return batches;
}
