import { singleWriteMaxBytes } from "./limits.ts";

/** Has one write in the departures' buffer, or has sent it ahead. */
export interface Departing {
  flush(): void;
}

/** So many writes leave at once after one has waited for nothing. */
const loneWrites = 32;

/**
 * The short writes of one turn of the loop, which leave together at its end. A write runs through
 * the kernel's whole network code, and JavaScript that follows it finds the caches cold: under load,
 * doing all of the one and then all of the other is cheaper. A turn with a single write gains
 * nothing by that, so a quiet proxy lets few wait.
 */
export class Departures {
  readonly bytes: Buffer = Buffer.allocUnsafeSlow(8 * singleWriteMaxBytes);
  readonly #waiting: Departing[] = [];
  #usedBytes = 0;
  #ofThisTurn = 0;
  #leaveAtOnce = 0;

  /** Where so many octets may be put. They stay only if `wait` follows, and says so. */
  placeFor(length: number): number {
    if (this.#usedBytes + length > this.bytes.length) this.#sendAll();
    return this.#usedBytes;
  }

  /** False: the write is to leave now. */
  wait(departing: Departing, length: number): boolean {
    if (this.#leaveAtOnce > 0) {
      this.#leaveAtOnce -= 1;
      return false;
    }
    if (this.#ofThisTurn === 0) setImmediate(this.#endTurn);
    this.#ofThisTurn += 1;
    this.#usedBytes += length;
    this.#waiting.push(departing);
    return true;
  }

  readonly #endTurn = (): void => {
    if (this.#ofThisTurn === 1) this.#leaveAtOnce = loneWrites;
    this.#ofThisTurn = 0;
    this.#sendAll();
  };

  #sendAll(): void {
    for (const departing of this.#waiting.splice(0)) departing.flush();
    this.#usedBytes = 0;
  }
}
