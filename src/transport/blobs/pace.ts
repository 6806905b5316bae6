import { type Abortable, Cell, type Clock, whenCell } from "../../lib/index.ts";

const minWindowBytes = 64 * 2 ** 10;
const maxWindowBytes = 4 * 2 ** 20;
/** How much longer than on the empty line an answer may take before less is sent. */
const delayMs = 40;

/**
 * How many bytes of pieces may be on their way to one member. Heartbeats go over the same
 * connection and wait behind them: on a slow line, unbounded, for seconds. So the window follows
 * the delay that it causes, and not what the line would swallow.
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

  /** Waits for room for some of the bytes. `settle` is for when they have arrived, or are lost. */
  async take(wanted: number, options: Abortable): Promise<Portion> {
    const hasRoom = () => this.#underWay.get() < this.#windowBytes;
    // In turn: one that never got a word in would be taken for silent.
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

  /** In each round trip by half a window up, or a quarter down. */
  #learn(bytes: number, tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const isLate = tookMs > this.#fastestMs + delayMs;
    // A window that is not used has not shown that the line takes it.
    if (!isLate && this.#underWay.get() < this.#windowBytes / 2) return;
    const next = this.#windowBytes + (isLate ? -bytes / 4 : bytes / 2);
    this.#windowBytes = Math.min(maxWindowBytes, Math.max(minWindowBytes, next));
  }
}

export type Portion = { readonly bytes: number; settle(fate: "arrived" | "lost"): void };
