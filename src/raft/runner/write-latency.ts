// Detects Raft log writes that are slow relative to the election timeout.

/** Fraction of the election timeout above which a write endangers the leader. */
const slowFraction = 1 / 3;
/** A slow write is remembered for one to two windows. */
const windowMs = 60_000;

/**
 * Tracks write latency to give early warning. Once writes take as long as an election timeout, no
 * leader can be elected or stay elected.
 */
export class WriteLatencyMonitor {
  readonly #limitMs: number;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #slowestMs = 0;
  #slowestBeforeMs = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor({ electionMs }: { readonly electionMs: number }) {
    this.#limitMs = electionMs * slowFraction;
  }

  /**
   * Records a write. Returns whether to log it: it is slow, and none was logged within a window.
   */
  record(tookMs: number, nowMs: number): boolean {
    this.#rotateWindow(nowMs);
    this.#slowestMs = Math.max(this.#slowestMs, tookMs);
    if (tookMs <= this.#limitMs || nowMs - this.#loggedMs < windowMs) return false;
    this.#loggedMs = nowMs;
    return true;
  }

  /** Returns the slowest recent write if it exceeded the threshold. */
  slowMs(nowMs: number): number | undefined {
    this.#rotateWindow(nowMs);
    const slowestMs = Math.max(this.#slowestMs, this.#slowestBeforeMs);
    return slowestMs > this.#limitMs ? Math.round(slowestMs) : undefined;
  }

  #rotateWindow(nowMs: number): void {
    const windows = Math.floor((nowMs - this.#windowStartMs) / windowMs);
    if (windows < 1) return;
    this.#slowestBeforeMs = windows === 1 ? this.#slowestMs : 0;
    this.#slowestMs = 0;
    this.#windowStartMs = nowMs;
  }
}
