/** Reports alone keep a leader planning for a tenth of its time at the most. */
const restFactor = 9;
const restMaxMs = 1_000;
/** The quickest of so many counts: one pass may be slow because the machine was busy. */
const passesCounted = 3;

/**
 * How long reports wait after a pass, by what passes cost. In a small cluster that is next to
 * nothing; in one of thousands of tasks some report is always new. Times are monotonic, ms.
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
