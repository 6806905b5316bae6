import { singleWriteMaxBytes } from "./limits.ts";

/** So many reads and writes do not wait after some in a row have waited alone. */
const unhurriedCount = 32;
const lonelyTurns = 4;

/** Octets of several waiters, one after the other. Each may deal with its own ahead of time. */
class Batch<Waiter> {
  readonly bytes: Buffer = Buffer.allocUnsafeSlow(8 * singleWriteMaxBytes);
  /** Where the next one's octets go. */
  end = 0;
  readonly #waiters: Waiter[] = [];
  readonly #act: (waiter: Waiter) => void;

  constructor(act: (waiter: Waiter) => void) {
    this.#act = act;
  }

  hasRoom(length: number): boolean {
    return this.end + length <= this.bytes.length;
  }

  add(waiter: Waiter, length: number): void {
    this.#waiters.push(waiter);
    this.end += length;
  }

  settle(): void {
    for (const waiter of this.#waiters) this.#act(waiter);
    this.#waiters.length = 0;
    this.end = 0;
  }
}

/**
 * The short reads and writes that wait for the end of one turn of the loop. The kernel's network
 * code, OpenSSL and JavaScript drive each other out of the processor's caches: under load it is
 * cheaper to do all of one kind in a row. A turn with a single event gains nothing by that, so a
 * quiet proxy lets few wait.
 */
class Turn {
  readonly reads = new Batch<{ deliver(): void }>((waiter) => waiter.deliver());
  readonly writes = new Batch<{ flush(): void }>((waiter) => waiter.flush());
  #waiting = 0;
  #lonely = 0;
  #goAhead = 0;

  /** Whether something more is to wait. Then the end of the turn is sure to follow. */
  admits(): boolean {
    if (this.#goAhead > 0) {
      this.#goAhead -= 1;
      return false;
    }
    if (this.#waiting === 0) setImmediate(this.#end);
    this.#waiting += 1;
    return true;
  }

  readonly #end = (): void => {
    this.#lonely = this.#waiting === 1 ? this.#lonely + 1 : 0;
    if (this.#lonely >= lonelyTurns) this.#goAhead = unhurriedCount;
    this.reads.settle();
    this.#waiting = 0;
    this.writes.settle();
  };
}

export const turn = new Turn();
