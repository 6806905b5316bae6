// Shares the send window of a mesh link among its streams, in round-robin order.

import { SendWindow } from "./send-window.ts";

/** The smallest turn. A read that is no larger bypasses the queue, like a sparse flow in FQ-CoDel. */
export const quantumBytes = 4_096;
const turnsPerWindow = 16;

export interface QueuedSender {
  readonly unsentBytes: number;
  /** Sends about `bytes` of its unsent data, and returns the exact number. */
  takeTurn(bytes: number): number;
}

/** Queues senders rather than their data, so that the data can still move to another link. */
export class FairQueue {
  readonly #window: SendWindow;
  readonly #senders = new Set<QueuedSender>();

  constructor(sendCheckpoint: () => void) {
    this.#window = new SendWindow(sendCheckpoint);
  }

  /** Gives the sender turns until it has sent everything, starting at once if the window allows. */
  add(sender: QueuedSender, nowMs: number): void {
    const { unsentBytes } = sender;
    if (this.#senders.size === 0 && unsentBytes <= this.#window.poll(nowMs)) {
      this.#window.recordSent(sender.takeTurn(unsentBytes), nowMs);
      return;
    }
    this.#senders.add(sender);
    this.#serve(nowMs);
  }

  remove(sender: QueuedSender): void {
    this.#senders.delete(sender);
  }

  /** Returns false if no checkpoint was outstanding. */
  onAck(nowMs: number): boolean {
    if (!this.#window.recordAck(nowMs)) return false;
    this.#serve(nowMs);
    return true;
  }

  #serve(nowMs: number): void {
    const window = this.#window;
    const turnBytes = Math.max(quantumBytes, Math.ceil(window.sizeBytes / turnsPerWindow));
    // The iteration also visits senders that are added again.
    for (const sender of this.#senders) {
      if (window.poll(nowMs) === 0) return;
      this.#senders.delete(sender);
      window.recordSent(sender.takeTurn(turnBytes), nowMs);
      if (sender.unsentBytes > 0) this.#senders.add(sender);
    }
  }
}
