/**
 * Credit-based flow control for one direction of a mesh stream. The sender may send a whole frame
 * while it has any credit, so it need not split a read. The receiver returns credit as the
 * application consumes data, and buffers at most one window plus one frame.
 */

export const initialWindowBytes = 131_072;
export const windowMaxBytes = 4 * 1_048_576;
/**
 * A window grows if half of it arrives within this time. It therefore stays below what the link
 * carries in four such intervals, which bounds head-of-line blocking for other streams.
 */
const growthThresholdMs = 50;
/** The same on a bulk link, where the window must cover a long round trip and a retransmission. */
export const bulkGrowthThresholdMs = 500;
/** Approximate memory overhead of a buffered frame. */
const frameOverheadBytes = 256;

export function frameCost(payloadBytes: number): number {
  return payloadBytes + frameOverheadBytes;
}

/** Remaining growth allowance, shared by the windows of many streams. */
export type WindowBudget = { spareBytes: number };

export class ReceiveWindow {
  readonly #budget: WindowBudget;
  #size = initialWindowBytes;
  #used = 0;
  #grantedAtMs = Number.NEGATIVE_INFINITY;

  constructor(budget: WindowBudget) {
    this.#budget = budget;
  }

  /** Charges a frame to the window. Returns false if the sender had no credit for it. */
  receive(payloadBytes: number): boolean {
    if (this.#used >= this.#size) return false;
    this.#used += frameCost(payloadBytes);
    return true;
  }

  get sizeBytes(): number {
    return this.#size;
  }

  get isGrantDue(): boolean {
    return this.#used * 2 >= this.#size;
  }

  /** Returns the credit to send once all received data has been consumed. */
  grant(nowMs: number, thresholdMs = growthThresholdMs): number {
    const isFast = nowMs - this.#grantedAtMs < thresholdMs;
    const maxGrowth = Math.min(this.#size, windowMaxBytes - this.#size, this.#budget.spareBytes);
    const growth = isFast ? maxGrowth : 0;
    const credit = this.#used + growth;
    this.#resize(this.#size + growth);
    this.#used = 0;
    this.#grantedAtMs = nowMs;
    return credit;
  }

  release(): void {
    this.#resize(initialWindowBytes);
  }

  #resize(size: number): void {
    this.#budget.spareBytes -= size - this.#size;
    this.#size = size;
  }
}
