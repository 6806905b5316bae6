import type { Random } from "../../lib/index.ts";

const goldenStep = (Math.sqrt(5) - 1) / 2;

/**
 * Numbers that fill [0, 1) evenly from the first few on: a share of 5 % is five of a hundred
 * requests, give or take two. Unlike counting, it falls in step with no client's pattern.
 */
export class EvenDraws implements Random {
  #last: number;

  constructor(start: number) {
    this.#last = (start * goldenStep) % 1;
  }

  next(): number {
    this.#last = (this.#last + goldenStep) % 1;
    return this.#last;
  }
}
