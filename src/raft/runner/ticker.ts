import { type Clock, Wakeup } from "../../lib/index.ts";

/** Of a tick: timers may end a little early, and nobody is to be woken for the rest. */
const earlyShare = 0.1;

export type TickerOptions = {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly tick: () => void;
  /** How many ticks from now the next one comes that does more than count; at least 1. */
  readonly ticksUntilDue: () => number;
  /**
   * How many ticks may act at once where this comes late; 0 where a look at what has come
   * meanwhile is to come first.
   */
  readonly lateTicks: () => number;
};

/**
 * Time in ticks, for whoever may sleep over most of them: where nothing falls due for long,
 * nobody is woken to find that out. To be woken is most of what an idle node costs.
 */
export class Ticker {
  readonly #options: TickerOptions;
  readonly #sooner = new Wakeup();
  /** Until when ticks were counted, and until when this sleeps. */
  #countedMs: number;
  #wakeMs = Number.POSITIVE_INFINITY;

  constructor(options: TickerOptions) {
    const { clock, tickMs } = options;
    this.#options = options;
    // The first tick comes at once: who votes alone leads without a wait.
    this.#countedMs = clock.monotonic() - tickMs;
  }

  /** Counts the ticks that have passed and do no more than that: what follows is measured from now. */
  catchUp(): void {
    const { clock, ticksUntilDue, lateTicks } = this.#options;
    const due = ticksUntilDue();
    const passed = this.#passed;
    this.#count(Math.min(passed, due - 1));
    if (passed > due && due > 1 && lateTicks() === 0) this.#countedMs = clock.monotonic();
  }

  /** Something may fall due sooner than it looked before. */
  replan(): void {
    if (this.#nextMs < this.#wakeMs - this.#options.tickMs / 2) this.#sooner.wake();
  }

  /** Until `signal` aborts; never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, tickMs } = this.#options;
    while (!signal.aborted) {
      this.#sooner.reset();
      this.#pass();
      this.#wakeMs = this.#nextMs;
      const atMostMs = Math.max(tickMs * earlyShare, this.#wakeMs - clock.monotonic());
      await this.#sooner.wait(clock, { atMostMs, signal });
      this.#wakeMs = Number.POSITIVE_INFINITY;
    }
  }

  /** Up to the one that is due. A process that stood still has heard nobody: the rest counts for nothing. */
  #pass(): void {
    const { clock, ticksUntilDue, lateTicks } = this.#options;
    const due = ticksUntilDue();
    const passed = this.#passed;
    if (passed <= due) {
      this.#count(passed);
      return;
    }
    const late = lateTicks();
    this.#count(Math.min(passed, late === 0 ? Math.max(1, due - 1) : Math.max(due, late)));
    this.#countedMs = clock.monotonic();
  }

  #count(ticks: number): void {
    const { tickMs, tick } = this.#options;
    this.#countedMs += ticks * tickMs;
    for (let count = 0; count < ticks; count += 1) tick();
  }

  get #passed(): number {
    const { clock, tickMs } = this.#options;
    return Math.floor((clock.monotonic() - this.#countedMs) / tickMs + earlyShare);
  }

  get #nextMs(): number {
    const { tickMs, ticksUntilDue } = this.#options;
    return this.#countedMs + ticksUntilDue() * tickMs;
  }
}
