const maxFactor = 4;
/** A timeout returns to its normal length after it has not expired for this long. */
const resetAfterMs = 60_000;

/**
 * Lengthens a timeout that keeps expiring. One expiry suggests a faulty source. Several in a row
 * suggest an overloaded cluster, to which each reaction would add more load.
 */
export class TimeoutBackoff {
  readonly #resetAfterTicks: number;
  #factor = 1;
  #expiredAtTick = 0;

  constructor(tickMs: number) {
    this.#resetAfterTicks = resetAfterMs / tickMs;
  }

  /** The number by which to multiply the timeout. */
  factorAt(tick: number): number {
    return tick - this.#expiredAtTick > this.#resetAfterTicks ? 1 : this.#factor;
  }

  recordExpiry(tick: number): void {
    this.#factor = Math.min(2 * this.factorAt(tick), maxFactor);
    this.#expiredAtTick = tick;
  }
}
