import { endsAtOnce, endsPerMs } from "../limits.ts";

/**
 * Paces the handling of a mass disconnect, so that the remaining clients keep most of the CPU. The
 * queue holds only open connections, whose number is limited.
 */
export class Departures {
  readonly #waiting = new Set<() => void>();
  #inThisTurn = 0;
  #isGrowing = false;
  #pace: NodeJS.Timeout | undefined;

  /** Whether a disconnect may be handled now. The first in each event loop turn always may. */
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

  /**
   * Releases one disconnect per new connection, so that the queue shrinks at any connection rate.
   */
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

  /** Waits while disconnects are still arriving, since requests queue behind them in the kernel. */
  readonly #tick = (): void => {
    if (!this.#isGrowing) this.#release(endsPerMs);
    this.#isGrowing = false;
  };

  readonly #endTurn = (): void => {
    this.#inThisTurn = 0;
  };
}
