// Computes a container's CPU throttling percentage over a sliding window.

const windowMs = 30_000;
/** The kernel updates the counter once per 100 ms period, so shorter spans are too noisy. */
const minSpanMs = 1_000;
/** Every change is gossiped to all nodes, so smaller relative changes are ignored. */
const minRelativeChange = 0.05;
/** A change of at most this many percentage points waits until the value is one window old. */
const urgentPoints = 20;

type Sample = { readonly atMs: number; readonly throttledMs: number };

/** Tracks the share of the last 30 s in which a container was throttled. */
export class ThrottlingMeter {
  #samples: readonly Sample[] = [];
  #percent = 0;
  /** Small changes are suppressed until this time. Not set before the first full window. */
  #heldUntilMs = Number.NEGATIVE_INFINITY;

  /** An integer from 0 to 100, damped so that it rarely changes. */
  get percent(): number {
    return this.#percent;
  }

  /** Adds a counter reading with its monotonic time. */
  add(sample: Sample): void {
    const { atMs, throttledMs } = sample;
    const last = this.#samples.at(-1);
    if (last !== undefined && atMs - last.atMs < minSpanMs) return;
    const start = this.#samples.findLastIndex((each) => atMs - each.atMs >= windowMs);
    this.#samples = [...this.#samples.slice(Math.max(0, start)), sample];
    const [first = sample] = this.#samples;
    if (first === sample) return;
    const percent = Math.round(
      100 * Math.min(1, (throttledMs - first.throttledMs) / (atMs - first.atMs)),
    );
    const change = Math.abs(percent - this.#percent);
    if (change <= (atMs < this.#heldUntilMs ? urgentPoints : percent * minRelativeChange)) return;
    this.#percent = percent;
    if (start >= 0) this.#heldUntilMs = atMs + windowMs;
  }
}
