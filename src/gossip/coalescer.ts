import type { Clock } from "../lib/index.ts";

type CoalescerOptions = {
  readonly action: () => void;
  /** The least time between two runs. With zero, every request runs at once. */
  readonly windowMs: () => number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/** Runs an action at once after a pause, and only once for all requests that follow closely. */
export class Coalescer {
  readonly #options: CoalescerOptions;
  #ranAtMs = Number.NEGATIVE_INFINITY;
  #isDue = false;

  constructor(options: CoalescerOptions) {
    this.#options = options;
  }

  request(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    const { action, windowMs, clock, signal } = this.#options;
    const run = () => {
      this.#isDue = false;
      this.#ranAtMs = clock.monotonic();
      action();
    };
    const waitMs = this.#ranAtMs + windowMs() - clock.monotonic();
    if (waitMs <= 0) run();
    else clock.sleep(waitMs, { signal }).then(run, () => undefined);
  }
}
