// Resource versions. Status changes without a log entry, so the log index alone is not enough.

import { type Random, randomBelow } from "../../../lib/index.ts";

const tagBits = 12n;
const indexShift = tagBits + 19n;
const tagCount = 1n << tagBits;

/**
 * Issues increasing versions: the log index, a sequence number, and a random tag. The index makes a
 * precondition valid on every node. The tag keeps a watch from resuming in another node's history.
 */
export class VersionCounter {
  #last: bigint;

  constructor(random: Random) {
    this.#last = BigInt(randomBelow(random, Number(tagCount)));
  }

  get last(): bigint {
    return this.#last;
  }

  /** Whether the sequence is about to overflow, so that a new counter must take over. */
  get isExhausted(): boolean {
    return ((this.#last >> (indexShift - 1n)) & 1n) === 1n;
  }

  next(index: number): bigint {
    const isSameIndex = index <= logIndexOf(this.#last);
    this.#last = isSameIndex ? this.#last + tagCount : versionAt(index) + (this.#last % tagCount);
    return this.#last;
  }

  hasIssued(version: bigint): boolean {
    return version <= this.#last && version % tagCount === this.#last % tagCount;
  }
}

export function versionAt(index: number): bigint {
  return BigInt(index) << indexShift;
}

export function logIndexOf(version: bigint): number {
  return Number(version >> indexShift);
}

export function parseVersion(text: string): bigint | undefined {
  return /^\d{1,20}$/.test(text) ? BigInt(text) : undefined;
}
