import { disconnectsPerMs, disconnectsPerTurn } from "../limits.ts";

/**
 * Paces the handling of a mass disconnect, so that the remaining clients keep most of the CPU. The
 * queue holds only open connections, whose number is limited.
 */
export class DisconnectPacer {
  readonly #waiting = new Set<() => void>();
  #inThisTurn = 0;
  #isGrowing = false;
  #timer: NodeJS.Timeout | undefined;

  /** Whether a disconnect may be handled now. The first in each event loop turn always may. */
  admits(): boolean {
    if (this.#inThisTurn === 0) setImmediate(this.#endTurn);
    this.#inThisTurn += 1;
    return this.#inThisTurn <= (this.#waiting.size === 0 ? disconnectsPerTurn : 1);
  }

  defer(handle: () => void): void {
    this.#waiting.add(handle);
    this.#isGrowing = true;
    this.#timer ??= setInterval(this.#tick, 1);
  }

  /**
   * Releases one disconnect per new connection, so that the queue shrinks at any connection rate.
   */
  onAccept(): void {
    if (this.#waiting.size > 0) this.#release(1);
  }

  #release(count: number): void {
    for (const handle of this.#waiting.values().take(count)) {
      this.#waiting.delete(handle);
      handle();
    }
    if (this.#waiting.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** Waits while disconnects are still arriving, since requests queue behind them in the kernel. */
  readonly #tick = (): void => {
    if (!this.#isGrowing) this.#release(disconnectsPerMs);
    this.#isGrowing = false;
  };

  readonly #endTurn = (): void => {
    this.#inThisTurn = 0;
  };
}
