// The buckets of rate limits and session affinity, in memory that all worker threads share.

import { hash, randomFillSync } from "node:crypto";
import type { Buckets } from "../../../lib/buckets.ts";

const rows = 32_768;
const bucketsPerRow = 8;
const saltBytes = 16;
/** Only a dead thread holds a row lock this long. */
const lockTimeoutMs = 1_000;

/** A hash table with one lock per row. A full row evicts the bucket that refills soonest. */
export class SharedBuckets implements Buckets {
  readonly memory: SharedArrayBuffer;
  readonly #salt: string;
  readonly #locks: Int32Array;
  /** Pairs of a key's hash and the time at which its bucket is full. */
  readonly #cells: Float64Array;

  constructor(memory = allocate()) {
    this.memory = memory;
    this.#salt = Buffer.from(memory, 0, saltBytes).toString("hex");
    this.#locks = new Int32Array(memory, saltBytes, rows);
    this.#cells = new Float64Array(memory, saltBytes + this.#locks.byteLength);
  }

  update(key: string, change: (fullAtMs: number) => number): void {
    const tag = Number.parseInt(hash("sha256", this.#salt + key).slice(0, 13), 16);
    const row = tag % rows;
    const cells = this.#cells;
    while (Atomics.exchange(this.#locks, row, 1) === 1) {
      if (Atomics.wait(this.#locks, row, 1, lockTimeoutMs) === "timed-out") break;
    }
    const at = this.#findCell(tag, row);
    cells[at + 1] = change(cells[at] === tag ? (cells[at + 1] ?? 0) : 0);
    cells[at] = tag;
    Atomics.store(this.#locks, row, 0);
    Atomics.notify(this.#locks, row);
  }

  #findCell(tag: number, row: number): number {
    const cells = this.#cells;
    const start = 2 * bucketsPerRow * row;
    let fullest = start;
    for (let at = start; at < start + 2 * bucketsPerRow; at += 2) {
      if (cells[at] === tag) return at;
      if ((cells[at + 1] ?? 0) < (cells[fullest + 1] ?? 0)) fullest = at;
    }
    return fullest;
  }
}

/** The hash is salted, so that clients cannot choose their row. */
function allocate(): SharedArrayBuffer {
  const rowBytes =
    Int32Array.BYTES_PER_ELEMENT + 2 * bucketsPerRow * Float64Array.BYTES_PER_ELEMENT;
  const memory = new SharedArrayBuffer(saltBytes + rows * rowBytes);
  randomFillSync(new Uint8Array(memory, 0, saltBytes));
  return memory;
}
