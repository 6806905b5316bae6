// Throttles the scheduling passes that node reports trigger.

/** Limits report-triggered planning to a tenth of the leader's time. */
const restFactor = 9;
const restMaxMs = 1_000;
/**
 * The fastest of this many passes sets the cost, since one may be slow only because the host was
 * busy.
 */
const passesCounted = 3;

/**
 * Computes the wait after a pass from the cost of recent passes. It is negligible in a small
 * cluster, but with thousands of tasks some report is always new. Times are monotonic.
 */
export class Pace {
  #costsMs: readonly number[] = Array.from({ length: passesCounted }, () => 0);
  #endedAtMs = Number.NEGATIVE_INFINITY;

  notePass(fromMs: number, untilMs: number): void {
    this.#costsMs = [...this.#costsMs.slice(1), untilMs - fromMs];
    this.#endedAtMs = untilMs;
  }

  get restsUntilMs(): number {
    return this.#endedAtMs + Math.min(restFactor * Math.min(...this.#costsMs), restMaxMs);
  }
}
