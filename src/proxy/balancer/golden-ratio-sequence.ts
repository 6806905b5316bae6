import type { Random } from "../../lib/index.ts";

const goldenStep = (Math.sqrt(5) - 1) / 2;

/**
 * A low-discrepancy sequence in [0, 1) for traffic splits: a 5 % share gets 5 ± 2 of any 100
 * requests. Unlike a counter, it does not synchronize with a client's request pattern.
 */
export class GoldenRatioSequence implements Random {
  #last: number;

  constructor(start: number) {
    this.#last = (start * goldenStep) % 1;
  }

  next(): number {
    this.#last = (this.#last + goldenStep) % 1;
    return this.#last;
  }
}
