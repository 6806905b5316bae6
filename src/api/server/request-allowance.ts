// What one caller may ask of a node: a token bucket for its requests, and counts of the open ones.

import type { Clock } from "../../lib/index.ts";
import type { Limits } from "../../model/state/limits/limits.ts";
import { RateLimitError } from "../contract/problem.ts";

export type RequestKind = {
  /** It may stay open for long: a watch, a log, an exec session or a transfer. */
  readonly isStream: boolean;
  /** Over the rate, it waits instead of being refused. */
  readonly isEssential: boolean;
};

type RateLimits = Pick<Limits, "requestsPerSecond" | "streams">;

/** The requests of this many seconds may arrive at once, as in the installation of a large chart. */
const burstSeconds = 30;
/** Bounds the queue of requests that wait for their turn. */
const maxOpenRequests = 1_000;
const streamRetrySeconds = 5;
const remedy = "An admin can raise the limit. See: skein token limits";

export class RequestAllowance {
  readonly #subject: string;
  readonly #getLimits: () => RateLimits;
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #open = { requests: 0, streams: 0 };
  /** The requests that the rate had not yet paid for at `#updatedAtMs`. */
  #debt = 0;
  #updatedAtMs = 0;

  /** `subject` begins the messages, as `This token`. */
  constructor(subject: string, getLimits: () => RateLimits, clock: Pick<Clock, "monotonic">) {
    this.#subject = subject;
    this.#getLimits = getLimits;
    this.#clock = clock;
  }

  /** Whether a new allowance would behave the same. */
  get isUnused(): boolean {
    return this.#open.requests + this.#open.streams === 0 && this.#updateDebt() === 0;
  }

  /**
   * Counts a request as open until the result is disposed. It must not start before `waitMs`.
   * @throws RateLimitError, at no cost to the caller
   */
  take({ isStream, isEssential }: RequestKind): Disposable & { readonly waitMs: number } {
    const { requestsPerSecond, streams } = this.#getLimits();
    if (isStream && this.#open.streams >= streams) {
      const message = `${this.#subject} has reached its limit of ${streams} open watches and streams on this node. Close some. ${remedy}`;
      throw new RateLimitError(message, streamRetrySeconds);
    }
    if (!isStream && this.#open.requests >= maxOpenRequests) {
      const message = `${this.#subject} has ${maxOpenRequests} unfinished requests on this node. Send fewer at a time.`;
      throw new RateLimitError(message, 1);
    }
    const waitSeconds = Math.max(0, (this.#updateDebt() + 1) / requestsPerSecond - burstSeconds);
    if (waitSeconds > 0 && !isEssential) {
      const message = `${this.#subject} exceeds its limit of ${requestsPerSecond} requests a second on this node. Slow down. ${remedy}`;
      throw new RateLimitError(message, Math.ceil(waitSeconds));
    }
    const counter = isStream ? "streams" : "requests";
    this.#open[counter] += 1;
    this.charge(1);
    return {
      waitMs: waitSeconds * 1_000,
      [Symbol.dispose]: () => {
        this.#open[counter] -= 1;
      },
    };
  }

  /** Adds to the cost of a request. The debt is capped, so that a flood is forgiven soon after it ends. */
  charge(requests: number): void {
    const maxDebt = burstSeconds * this.#getLimits().requestsPerSecond + maxOpenRequests;
    this.#debt = Math.min(this.#updateDebt() + requests, maxDebt);
  }

  #updateDebt(): number {
    const nowMs = this.#clock.monotonic();
    const paid = ((nowMs - this.#updatedAtMs) / 1_000) * this.#getLimits().requestsPerSecond;
    this.#debt = Math.max(0, this.#debt - paid);
    this.#updatedAtMs = nowMs;
    return this.#debt;
  }
}
