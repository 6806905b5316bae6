import type { Abortable } from "./async.ts";

/** A FIFO counting semaphore with cancellable waits. */
export class Slots {
  #free: number;
  /** The callbacks that grant a permit to each waiter. */
  readonly #waiting = new Set<() => void>();

  constructor(limit: number) {
    this.#free = limit;
  }

  /** Waits for a permit. Disposing the result releases it. */
  async take({ signal }: Abortable): Promise<Disposable> {
    signal.throwIfAborted();
    if (this.#free > 0) this.#free -= 1;
    else await this.#turn(signal);
    const place = this.#place();
    if (!signal.aborted) return place;
    // Aborted after the permit was granted, but before it was returned.
    place[Symbol.dispose]();
    throw signal.reason;
  }

  /** Rejects only if no permit has been granted, so that each permit has exactly one owner. */
  #turn(signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const giveUp = () => {
      this.#waiting.delete(accept);
      reject(signal.reason);
    };
    const accept = () => {
      signal.removeEventListener("abort", giveUp);
      resolve();
    };
    this.#waiting.add(accept);
    signal.addEventListener("abort", giveUp, { once: true });
    return promise;
  }

  #place(): Disposable {
    let isHeld = true;
    return {
      [Symbol.dispose]: () => {
        if (!isHeld) return;
        isHeld = false;
        this.#handOn();
      },
    };
  }

  #handOn(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#free += 1;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
