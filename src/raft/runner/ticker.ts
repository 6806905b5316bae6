// Converts clock time to Raft ticks, sleeping through the ticks that have no work.

import { type Clock, Wakeup } from "../../lib/index.ts";

/** Fraction of a tick by which a timer may fire early without causing another wakeup. */
const earlyTolerance = 0.1;

export type TickerOptions = {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly tick: () => void;
  /** Ticks until the next one that has work to do. At least 1. */
  readonly ticksUntilDue: () => number;
  /** Maximum ticks to deliver at once after a late wakeup. 0 processes pending input first. */
  readonly lateTicks: () => number;
};

/**
 * Delivers ticks lazily and wakes only when one is due. Wakeups are most of an idle node's cost.
 */
export class Ticker {
  readonly #options: TickerOptions;
  readonly #wakeup = new Wakeup();
  /** Time up to which ticks have been delivered. */
  #deliveredMs: number;
  #wakeMs = Number.POSITIVE_INFINITY;

  constructor(options: TickerOptions) {
    const { clock, tickMs } = options;
    this.#options = options;
    // The first tick is immediate, so that a sole voter becomes leader without delay.
    this.#deliveredMs = clock.monotonic() - tickMs;
  }

  /** Delivers the elapsed idle ticks, so that new timeouts are measured from now. */
  catchUp(): void {
    const { clock, ticksUntilDue, lateTicks } = this.#options;
    const due = ticksUntilDue();
    const elapsed = this.#elapsedTicks;
    this.#deliver(Math.min(elapsed, due - 1));
    if (elapsed > due && due > 1 && lateTicks() === 0) this.#deliveredMs = clock.monotonic();
  }

  /** Wakes the loop if work is now due earlier than planned. */
  reschedule(): void {
    if (this.#nextMs < this.#wakeMs - this.#options.tickMs / 2) this.#wakeup.wake();
  }

  /** Runs until `signal` aborts. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, tickMs } = this.#options;
    while (!signal.aborted) {
      this.#wakeup.reset();
      this.#advance();
      this.#wakeMs = this.#nextMs;
      const atMostMs = Math.max(tickMs * earlyTolerance, this.#wakeMs - clock.monotonic());
      await this.#wakeup.wait(clock, { atMostMs, signal });
      this.#wakeMs = Number.POSITIVE_INFINITY;
    }
  }

  /**
   * Delivers ticks up to the due one and drops the rest: a paused process could receive nothing.
   */
  #advance(): void {
    const { clock, ticksUntilDue, lateTicks } = this.#options;
    const due = ticksUntilDue();
    const elapsed = this.#elapsedTicks;
    if (elapsed <= due) {
      this.#deliver(elapsed);
      return;
    }
    const late = lateTicks();
    this.#deliver(Math.min(elapsed, late === 0 ? Math.max(1, due - 1) : Math.max(due, late)));
    this.#deliveredMs = clock.monotonic();
  }

  #deliver(ticks: number): void {
    const { tickMs, tick } = this.#options;
    this.#deliveredMs += ticks * tickMs;
    for (let count = 0; count < ticks; count += 1) tick();
  }

  get #elapsedTicks(): number {
    const { clock, tickMs } = this.#options;
    return Math.floor((clock.monotonic() - this.#deliveredMs) / tickMs + earlyTolerance);
  }

  get #nextMs(): number {
    const { tickMs, ticksUntilDue } = this.#options;
    return this.#deliveredMs + ticksUntilDue() * tickMs;
  }
}
