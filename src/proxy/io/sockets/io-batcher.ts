// Batches short socket reads and writes until the end of each event loop turn.

import { singleWriteMaxBytes } from "../limits.ts";
import { ScratchBuffer } from "./scratch-buffer.ts";

/**
 * After several single-event turns, this many operations skip batching. It grows with each repeat.
 */
const bypassCount = 32;
const bypassMax = 512;
const singleEventTurnsMin = 4;
/** How long a flush is postponed while connections keep arriving. */
const acceptingMs = 1;

/** The bytes of several waiters, stored consecutively. A waiter may process its own early. */
class Batch<Waiter> extends ScratchBuffer {
  /** The offset of the next waiter's bytes. */
  end = 0;
  /** Never truncated, which avoids regrowing it in every turn. */
  readonly #waiters: (Waiter | undefined)[] = [];
  readonly #offsets: number[] = [];
  #count = 0;
  readonly #handle: (waiter: Waiter, offset: number) => void;

  constructor(handle: (waiter: Waiter, offset: number) => void) {
    super(Buffer.allocUnsafeSlow(8 * singleWriteMaxBytes));
    this.#handle = handle;
  }

  hasCapacity(length: number): boolean {
    return this.end + length <= this.bytes.length;
  }

  add(waiter: Waiter, length: number): void {
    this.#offsets[this.#count] = this.end;
    this.#waiters[this.#count++] = waiter;
    this.end += length;
  }

  flush(): void {
    for (let at = 0; at < this.#count; at++) {
      const waiter = this.#waiters[at];
      this.#waiters[at] = undefined;
      if (waiter !== undefined) this.#handle(waiter, this.#offsets[at] ?? 0);
    }
    this.#count = 0;
    this.end = 0;
  }
}

function deliver(read: { deliverAt(offset: number): void }, offset: number): void {
  read.deliverAt(offset);
}

/**
 * The kernel's network stack, OpenSSL and JavaScript evict each other from the CPU caches, so under
 * load it is cheaper to group work by kind. A turn with one event gains nothing from that, so a
 * quiet proxy rarely defers.
 */
class IoBatcher {
  readonly reads = new Batch(deliver);
  readonly writes = new Batch<{ flush(): void }>((waiter) => waiter.flush());
  /**
   * Mesh link reads, handled after the writes so that the peer has work in the meantime. In the
   * opposite order, traffic bunches up and the two nodes take turns being idle.
   */
  readonly lateReads = new Batch(deliver);
  #waiting = 0;
  #singleEventTurns = 0;
  #bypassRemaining = 0;
  #endMs = -1;
  #hasAccepted = false;
  #acceptsUntilMs = 0;

  /** The current time. Deferred reads share one clock reading. */
  readonly nowMs = (): number => (this.#endMs < 0 ? performance.now() : this.#endMs);

  /** Whether to defer an operation. If so, a flush is scheduled. */
  tryDefer(): boolean {
    if (this.#bypassRemaining > 0) {
      this.#bypassRemaining -= 1;
      return false;
    }
    if (this.#waiting === 0) setImmediate(this.#end);
    this.#waiting += 1;
    return true;
  }

  /**
   * Postpones the flush while connections arrive. Node.js accepts only one per turn, so they would
   * otherwise be served unbatched, or wait in the backlog for many long turns.
   */
  onAccepted(): void {
    this.#hasAccepted = true;
  }

  readonly #end = (): void => {
    if (this.#hasAccepted && this.#acceptsMore()) setImmediate(this.#end);
    else this.#flush();
  };

  #acceptsMore(): boolean {
    const nowMs = performance.now();
    this.#hasAccepted = false;
    this.#acceptsUntilMs ||= nowMs + acceptingMs;
    return nowMs < this.#acceptsUntilMs;
  }

  #flush(): void {
    this.#acceptsUntilMs = 0;
    this.#singleEventTurns = this.#waiting === 1 ? this.#singleEventTurns + 1 : 0;
    const times = this.#singleEventTurns - singleEventTurnsMin + 1;
    if (times > 0) this.#bypassRemaining = Math.min(times * bypassCount, bypassMax);
    if (this.reads.end > 0) this.#endMs = performance.now();
    this.reads.flush();
    this.#endMs = -1;
    this.#waiting = 0;
    this.writes.flush();
    this.lateReads.flush();
  }
}

export const ioBatcher = new IoBatcher();
