import { endsAtOnce, endsPerMs } from "../limits.ts";

/**
 * Spreads the closing of connections out when a crowd leaves, so that those who stay keep most of
 * the core. Only open connections wait here, and their number is bounded.
 */
export class Departures {
  readonly #waiting = new Set<() => void>();
  #inThisTurn = 0;
  #isGrowing = false;
  #pace: NodeJS.Timeout | undefined;

  /** Whether one more may go at once. The first of each turn of the loop may, however many wait. */
  admits(): boolean {
    if (this.#inThisTurn === 0) setImmediate(this.#endTurn);
    this.#inThisTurn += 1;
    return this.#inThisTurn <= (this.#waiting.size === 0 ? endsAtOnce : 1);
  }

  putOff(leave: () => void): void {
    this.#waiting.add(leave);
    this.#isGrowing = true;
    this.#pace ??= setInterval(this.#tick, 1);
  }

  /** One goes for each that comes: so the queue shrinks at any rate of connections. */
  onArrival(): void {
    if (this.#waiting.size > 0) this.#release(1);
  }

  #release(count: number): void {
    for (const leave of this.#waiting.values().take(count)) {
      this.#waiting.delete(leave);
      leave();
    }
    if (this.#waiting.size > 0) return;
    clearInterval(this.#pace);
    this.#pace = undefined;
  }

  /** While ends pour in, requests queue behind them in the kernel: to hear them all comes first. */
  readonly #tick = (): void => {
    if (!this.#isGrowing) this.#release(endsPerMs);
    this.#isGrowing = false;
  };

  readonly #endTurn = (): void => {
    this.#inThisTurn = 0;
  };
}
