// Detects Raft log writes that are slow relative to the election timeout.

/** Fraction of the election timeout above which a write endangers the leader. */
const slowShare = 1 / 3;
/** A slow write is remembered for one to two windows. */
const windowMs = 60_000;

/**
 * Tracks write latency to give early warning. Once writes take as long as an election timeout, no
 * leader can be elected or stay elected.
 */
export class WriteWatch {
  readonly #limitMs: number;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #slowestMs = 0;
  #slowestBeforeMs = 0;
  #saidMs = Number.NEGATIVE_INFINITY;

  constructor({ electionMs }: { readonly electionMs: number }) {
    this.#limitMs = electionMs * slowShare;
  }

  /**
   * Records a write. Returns whether to log it: it is slow, and none was logged within a window.
   */
  note(tookMs: number, nowMs: number): boolean {
    this.#turn(nowMs);
    this.#slowestMs = Math.max(this.#slowestMs, tookMs);
    if (tookMs <= this.#limitMs || nowMs - this.#saidMs < windowMs) return false;
    this.#saidMs = nowMs;
    return true;
  }

  /** Returns the slowest recent write if it exceeded the threshold. */
  slowMs(nowMs: number): number | undefined {
    this.#turn(nowMs);
    const slowestMs = Math.max(this.#slowestMs, this.#slowestBeforeMs);
    return slowestMs > this.#limitMs ? Math.round(slowestMs) : undefined;
  }

  #turn(nowMs: number): void {
    const windows = Math.floor((nowMs - this.#windowStartMs) / windowMs);
    if (windows < 1) return;
    this.#slowestBeforeMs = windows === 1 ? this.#slowestMs : 0;
    this.#slowestMs = 0;
    this.#windowStartMs = nowMs;
  }
}
