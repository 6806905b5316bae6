// A server that refuses is retried much later than one that is down: providers lock accounts after
// failed logins, and ban addresses that ignore a rate limit.

import { backoffMs, type Clock } from "../../lib/index.ts";

/** Three attempts in the first ten minutes. */
const refusalBackoff = { initialMs: 60_000, factor: 3, maxMs: 1_800_000 };
/** A mistaken header must not silence a receiver for days. */
const maxRetryAfterMs = 3_600_000;

/** The server has responded, and would refuse an early retry too. */
export class RefusedError extends Error {
  /** The wait that the server has asked for. */
  readonly retryAfterMs: number | undefined;

  constructor(message: string, retryAfterMs?: number) {
    super(message);
    this.retryAfterMs = retryAfterMs;
  }
}

/** The receiver has refused the content of a message, and may accept a shorter one. */
export class MessageRefusedError extends RefusedError {}

/** The wait after a server's refusals. It is not stored, so a new leader tries once at its start. */
export class RefusalBackoff {
  readonly #clock: Clock;
  #refusals = 0;
  #retryAtMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get remainingMs(): number {
    return Math.max(0, Math.ceil(this.#retryAtMs - this.#clock.monotonic()));
  }

  /** Ignores errors other than refusals. */
  recordFailure(error: unknown): void {
    if (!(error instanceof RefusedError)) return;
    const waitMs = error.retryAfterMs ?? backoffMs(this.#refusals, refusalBackoff);
    this.#refusals += 1;
    this.#retryAtMs = this.#clock.monotonic() + Math.min(waitMs, maxRetryAfterMs);
  }

  reset(): void {
    this.#refusals = 0;
    this.#retryAtMs = 0;
  }
}
