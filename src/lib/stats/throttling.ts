const windowMs = 30_000;
/** The kernel counts at the end of each period of 100 ms: a shorter span says little. */
const leastSpanMs = 1_000;
/** Each change is a message to every node. Of the figure itself, less than this is none; */
const noticeableShare = 0.05;
/** and one of fewer points than this waits until the figure has stood for a window. */
const urgentPoints = 20;

type Sample = { readonly atMs: number; readonly throttledMs: number };

/** For how much of the last half minute a container was held back by its CPU limit. */
export class Throttling {
  #samples: readonly Sample[] = [];
  #percent = 0;
  /** Up to when the figure is held. One that is of less than a window is not. */
  #heldUntilMs = Number.NEGATIVE_INFINITY;

  /** A whole number up to 100, which changes seldom. */
  get percent(): number {
    return this.#percent;
  }

  /** Takes a reading of the counter, at a monotonic time. */
  add(sample: Sample): void {
    const { atMs, throttledMs } = sample;
    const last = this.#samples.at(-1);
    if (last !== undefined && atMs - last.atMs < leastSpanMs) return;
    const start = this.#samples.findLastIndex((each) => atMs - each.atMs >= windowMs);
    this.#samples = [...this.#samples.slice(Math.max(0, start)), sample];
    const [first = sample] = this.#samples;
    if (first === sample) return;
    const percent = Math.round(
      100 * Math.min(1, (throttledMs - first.throttledMs) / (atMs - first.atMs)),
    );
    const change = Math.abs(percent - this.#percent);
    if (change <= (atMs < this.#heldUntilMs ? urgentPoints : percent * noticeableShare)) return;
    this.#percent = percent;
    if (start >= 0) this.#heldUntilMs = atMs + windowMs;
  }
}
