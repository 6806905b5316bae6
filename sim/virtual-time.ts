import { EventQueue } from "./event-queue.ts";

/**
 * Virtual time for simulations of async code. Events run in order, and all promises that an event
 * resolves settle before time advances.
 */
export class VirtualTime {
  readonly queue = new EventQueue();
  #hasPendingWork = false;
  /** The first violation. The loop throws it, since an error in a listener would be lost. */
  #violation: Error | undefined;

  /** Marks that promises must settle before the next event. */
  markPendingWork(): void {
    this.#hasPendingWork = true;
  }

  /** Fails the run with an invariant violation. */
  reportViolation(text: string): void {
    this.#violation ??= new Error(text);
  }

  /** Advances time. @throws the error given to {@link reportViolation} */
  async advanceTo(endMs: number): Promise<void> {
    await drainMicrotasks();
    for (;;) {
      const at = this.queue.nextAt;
      if (at === undefined || at > endMs) break;
      this.#hasPendingWork = false;
      do this.queue.runNext();
      while (this.queue.nextAt === at);
      if (this.#hasPendingWork) await drainMicrotasks();
      if (this.#violation !== undefined) throw this.#violation;
    }
    this.queue.now = endMs;
    if (this.#violation !== undefined) throw this.#violation;
  }

  /** Advances time until the condition holds. Returns the elapsed time, or undefined on timeout. */
  async until(limitMs: number, test: () => boolean, stepMs = 100): Promise<number | undefined> {
    const fromMs = this.queue.now;
    while (!test()) {
      if (this.queue.now - fromMs >= limitMs) return undefined;
      await this.advanceTo(this.queue.now + stepMs);
    }
    return this.queue.now - fromMs;
  }
}

/** Drains the microtask queue, including chained promises. */
function drainMicrotasks(): Promise<void> {
  // A tick queued from a microtask runs after all microtasks, without an event loop turn. One
  // queued from a callback, such as a worker's message handler, would run before them.
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
