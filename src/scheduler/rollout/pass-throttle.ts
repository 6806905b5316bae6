// Throttles the scheduling passes that node reports trigger.

/** Limits report-triggered planning to a tenth of the leader's time. */
const waitFactor = 9;
const maxWaitMs = 1_000;
/**
 * The fastest of this many passes sets the cost, since one may be slow only because the host was
 * busy.
 */
const sampleSize = 3;

/**
 * Computes the wait after a pass from the cost of recent passes. It is negligible in a small
 * cluster, but with thousands of tasks some report is always new. Times are monotonic.
 */
export class PassThrottle {
  #costsMs: readonly number[] = Array.from({ length: sampleSize }, () => 0);
  #endedAtMs = Number.NEGATIVE_INFINITY;

  recordPass(fromMs: number, untilMs: number): void {
    this.#costsMs = [...this.#costsMs.slice(1), untilMs - fromMs];
    this.#endedAtMs = untilMs;
  }

  get nextPassAtMs(): number {
    return this.#endedAtMs + Math.min(waitFactor * Math.min(...this.#costsMs), maxWaitMs);
  }
}
