import type { Abortable } from "./async.ts";

/** A FIFO counting semaphore with cancellable waits. */
export class Semaphore {
  #available: number;
  /** The callbacks that grant a permit to each waiter. */
  readonly #waiters = new Set<() => void>();

  constructor(limit: number) {
    this.#available = limit;
  }

  /** Waits for a permit. Disposing the result releases it. */
  async acquire({ signal }: Abortable): Promise<Disposable> {
    signal.throwIfAborted();
    if (this.#available > 0) this.#available -= 1;
    else await this.#waitForPermit(signal);
    const permit = this.#createPermit();
    if (!signal.aborted) return permit;
    // Aborted after the permit was granted, but before it was returned.
    permit[Symbol.dispose]();
    throw signal.reason;
  }

  /** Rejects only if no permit has been granted, so that each permit has exactly one owner. */
  #waitForPermit(signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const cancel = () => {
      this.#waiters.delete(grant);
      reject(signal.reason);
    };
    const grant = () => {
      signal.removeEventListener("abort", cancel);
      resolve();
    };
    this.#waiters.add(grant);
    signal.addEventListener("abort", cancel, { once: true });
    return promise;
  }

  #createPermit(): Disposable {
    let isHeld = true;
    return {
      [Symbol.dispose]: () => {
        if (!isHeld) return;
        isHeld = false;
        this.#release();
      },
    };
  }

  #release(): void {
    const [next] = this.#waiters;
    if (next === undefined) {
      this.#available += 1;
      return;
    }
    this.#waiters.delete(next);
    next();
  }
}
