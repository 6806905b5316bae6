import { singleWriteMaxBytes } from "../limits.ts";
import { Room } from "./room.ts";

/** So many reads and writes do not wait after some in a row have waited alone; more with each further. */
const unhurriedCount = 32;
const unhurriedMax = 512;
const lonelyTurns = 4;
/** For so long the end of a turn waits for further connections. */
const acceptingMs = 1;

/** Octets of several waiters, one after the other. Each may deal with its own ahead of time. */
class Batch<Waiter> extends Room {
  /** Where the next one's octets go. */
  end = 0;
  /** Never shortened: it would have to grow again in each turn. */
  readonly #waiters: (Waiter | undefined)[] = [];
  readonly #places: number[] = [];
  #count = 0;
  readonly #act: (waiter: Waiter, place: number) => void;

  constructor(act: (waiter: Waiter, place: number) => void) {
    super(Buffer.allocUnsafeSlow(8 * singleWriteMaxBytes));
    this.#act = act;
  }

  hasRoom(length: number): boolean {
    return this.end + length <= this.bytes.length;
  }

  add(waiter: Waiter, length: number): void {
    this.#places[this.#count] = this.end;
    this.#waiters[this.#count++] = waiter;
    this.end += length;
  }

  settle(): void {
    for (let at = 0; at < this.#count; at++) {
      const waiter = this.#waiters[at];
      this.#waiters[at] = undefined;
      if (waiter !== undefined) this.#act(waiter, this.#places[at] ?? 0);
    }
    this.#count = 0;
    this.end = 0;
  }
}

function deliver(read: { deliverInTurn(place: number): void }, place: number): void {
  read.deliverInTurn(place);
}

/**
 * The short reads and writes that wait for the end of one turn of the loop. The kernel's network
 * code, OpenSSL and JavaScript drive each other out of the processor's caches: under load it is
 * cheaper to do all of one kind in a row. A turn with a single event gains nothing by that, so a
 * quiet proxy lets few wait.
 */
class Turn {
  readonly reads = new Batch(deliver);
  readonly writes = new Batch<{ flush(): void }>((waiter) => waiter.flush());
  /**
   * Of links, which come after the writes: the other machine then has work while this one hands on
   * what it got. The other way round, all calls bunch up and the two work by turns.
   */
  readonly lateReads = new Batch(deliver);
  #waiting = 0;
  #lonely = 0;
  #goAhead = 0;
  #endMs = -1;
  #hasAccepted = false;
  #acceptsUntilMs = 0;

  /** The reads that have waited share one look at the clock. */
  readonly nowMs = (): number => (this.#endMs < 0 ? performance.now() : this.#endMs);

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

  /**
   * Node accepts one connection in each turn of the loop, however many queue at the port. So the end
   * waits while they keep coming: else each would be served alone, or queue for many long turns.
   */
  onAccepted(): void {
    this.#hasAccepted = true;
  }

  readonly #end = (): void => {
    if (this.#hasAccepted && this.#acceptsMore()) setImmediate(this.#end);
    else this.#settle();
  };

  #acceptsMore(): boolean {
    const nowMs = performance.now();
    this.#hasAccepted = false;
    this.#acceptsUntilMs ||= nowMs + acceptingMs;
    return nowMs < this.#acceptsUntilMs;
  }

  #settle(): void {
    this.#acceptsUntilMs = 0;
    this.#lonely = this.#waiting === 1 ? this.#lonely + 1 : 0;
    const times = this.#lonely - lonelyTurns + 1;
    if (times > 0) this.#goAhead = Math.min(times * unhurriedCount, unhurriedMax);
    if (this.reads.end > 0) this.#endMs = performance.now();
    this.reads.settle();
    this.#endMs = -1;
    this.#waiting = 0;
    this.writes.settle();
    this.lateReads.settle();
  }
}

export const turn = new Turn();
