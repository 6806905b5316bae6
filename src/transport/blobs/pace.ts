// Delay-based congestion control for blob transfers.

import { type Abortable, Cell, type Clock, whenCell } from "../../lib/index.ts";

const minWindowBytes = 64 * 2 ** 10;
const maxWindowBytes = 4 * 2 ** 20;
/** Queueing delay above the minimum round trip at which the window shrinks. */
const delayMs = 40;

/**
 * Limits the blob bytes in flight to one node. Heartbeats share the connection, and on a slow link
 * would queue behind an unbounded transfer for seconds. The window therefore adapts to the delay
 * that it causes, not to the link's buffer.
 */
export class Pace {
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #underWay = new Cell(0);
  #lastTurn: Promise<unknown> = Promise.resolve();
  #windowBytes = minWindowBytes;
  #fastestMs = Number.POSITIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonic">) {
    this.#clock = clock;
  }

  /** Reserves window space for part of the bytes. Call `settle` when they arrive or are lost. */
  async take(wanted: number, options: Abortable): Promise<Portion> {
    const hasRoom = () => this.#underWay.get() < this.#windowBytes;
    // First come, first served: a starved stream would hit its idle timeout.
    const turn = this.#lastTurn.then(() => whenCell(this.#underWay, hasRoom, options));
    this.#lastTurn = turn.catch(() => undefined);
    await turn;
    const bytes = Math.min(wanted, Math.ceil(this.#windowBytes / 4));
    const sentAtMs = this.#clock.monotonic();
    this.#underWay.set(this.#underWay.get() + bytes);
    const settle = (fate: "arrived" | "lost") => {
      if (fate === "arrived") this.#learn(bytes, this.#clock.monotonic() - sentAtMs);
      this.#underWay.set(this.#underWay.get() - bytes);
    };
    return { bytes, settle };
  }

  /** Grows the window by half or shrinks it by a quarter per round trip. */
  #learn(bytes: number, tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const isLate = tookMs > this.#fastestMs + delayMs;
    // Grow only if the window is actually in use.
    if (!isLate && this.#underWay.get() < this.#windowBytes / 2) return;
    const next = this.#windowBytes + (isLate ? -bytes / 4 : bytes / 2);
    this.#windowBytes = Math.min(maxWindowBytes, Math.max(minWindowBytes, next));
  }
}

export type Portion = { readonly bytes: number; settle(fate: "arrived" | "lost"): void };
