/**
 * Flow control of one direction of a stream. The sender may send a frame while it has any credit
 * left, so it never has to cut what it has read. The receiver gives credit back for what its
 * program has taken: it holds a window and one frame at the most.
 */

export const firstWindowBytes = 131_072;
export const windowMaxBytes = 4 * 1_048_576;
/**
 * A window grows when its half arrives within this time. So it stays below what the line carries in
 * four times as long, and that is how long other calls may have to wait behind it.
 */
const briskMs = 50;
/** About what it takes to keep a frame, however little is in it. */
const frameOverheadBytes = 256;

export function costOf(payloadBytes: number): number {
  return payloadBytes + frameOverheadBytes;
}

/** What the windows of many streams may still grow by, together. */
export type WindowBudget = { spareBytes: number };

export class ReceiveWindow {
  readonly #budget: WindowBudget;
  #size = firstWindowBytes;
  #used = 0;
  #grantedAtMs = Number.NEGATIVE_INFINITY;

  constructor(budget: WindowBudget) {
    this.#budget = budget;
  }

  /** False when the sender had no credit for the frame. */
  receive(payloadBytes: number): boolean {
    if (this.#used >= this.#size) return false;
    this.#used += costOf(payloadBytes);
    return true;
  }

  get isGrantDue(): boolean {
    return this.#used * 2 >= this.#size;
  }

  /** All that was received has been taken. Returns the credit for the sender. */
  grant(nowMs: number): number {
    const isBrisk = nowMs - this.#grantedAtMs < briskMs;
    const room = Math.min(this.#size, windowMaxBytes - this.#size, this.#budget.spareBytes);
    const growth = isBrisk ? room : 0;
    const credit = this.#used + growth;
    this.#resize(this.#size + growth);
    this.#used = 0;
    this.#grantedAtMs = nowMs;
    return credit;
  }

  release(): void {
    this.#resize(firstWindowBytes);
  }

  #resize(size: number): void {
    this.#budget.spareBytes -= size - this.#size;
    this.#size = size;
  }
}
