// Delay-based congestion control for blob transfers that got no bulk connection.

import { type Abortable, Cell, type Clock, whenCell } from "../../lib/index.ts";

const minWindowBytes = 64 * 2 ** 10;
const maxWindowBytes = 4 * 2 ** 20;
/** Queueing delay above the minimum round trip at which the window shrinks. */
const targetDelayMs = 40;

/**
 * Limits the blob bytes in flight to one node. Heartbeats share the connection, and on a slow link
 * would queue behind an unbounded transfer for seconds. The window therefore adapts to the delay
 * that it causes, not to the link's buffer.
 */
export class CongestionWindow {
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #inFlight = new Cell(0);
  #lastTurn: Promise<unknown> = Promise.resolve();
  #windowBytes = minWindowBytes;
  #minRoundTripMs = Number.POSITIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonic">) {
    this.#clock = clock;
  }

  /** Reserves window space for part of the bytes. Call `settle` when they arrive or are lost. */
  async reserve(requestedBytes: number, options: Abortable): Promise<WindowReservation> {
    const hasCapacity = () => this.#inFlight.get() < this.#windowBytes;
    // First come, first served: a starved stream would hit its idle timeout.
    const turn = this.#lastTurn.then(() => whenCell(this.#inFlight, hasCapacity, options));
    this.#lastTurn = turn.catch(() => undefined);
    await turn;
    const bytes = Math.min(requestedBytes, Math.ceil(this.#windowBytes / 4));
    const sentAtMs = this.#clock.monotonic();
    this.#inFlight.set(this.#inFlight.get() + bytes);
    const settle = (outcome: "arrived" | "lost") => {
      if (outcome === "arrived") this.#adjust(bytes, this.#clock.monotonic() - sentAtMs);
      this.#inFlight.set(this.#inFlight.get() - bytes);
    };
    return { bytes, settle };
  }

  /** Grows the window by half or shrinks it by a quarter per round trip. */
  #adjust(bytes: number, tookMs: number): void {
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, tookMs);
    const isLate = tookMs > this.#minRoundTripMs + targetDelayMs;
    // Grow only if the window is actually in use.
    if (!isLate && this.#inFlight.get() < this.#windowBytes / 2) return;
    const next = this.#windowBytes + (isLate ? -bytes / 4 : bytes / 2);
    this.#windowBytes = Math.min(maxWindowBytes, Math.max(minWindowBytes, next));
  }
}

export type WindowReservation = {
  readonly bytes: number;
  settle(outcome: "arrived" | "lost"): void;
};
