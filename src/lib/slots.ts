import type { Abortable } from "./async.ts";

/** At most `limit` holders at a time; the others wait in order. */
export class Slots {
  #free: number;
  /** How each is told that a place is now its own. */
  readonly #waiting = new Set<() => void>();

  constructor(limit: number) {
    this.#free = limit;
  }

  /** Resolves once a place is free; disposing what it resolves with gives the place back. */
  async take({ signal }: Abortable): Promise<Disposable> {
    signal.throwIfAborted();
    if (this.#free > 0) this.#free -= 1;
    else await this.#turn(signal);
    const place = this.#place();
    if (!signal.aborted) return place;
    // Given up after the place was handed over, and before it could be used.
    place[Symbol.dispose]();
    throw signal.reason;
  }

  /** Rejects only while nobody has handed it a place: each place has exactly one owner. */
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
