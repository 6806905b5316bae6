import type { NameTable } from "../discovery/index.ts";

/** Tables with so many tasks in all leave some ten megabytes. */
const tasksWorthAPause = 3_000;
const quietMs = 4_000;
/** A collection stops all traffic for some 50 ms. */
const apartMs = 60_000;

/**
 * Each table leaves the one before as garbage, and V8 keeps the room that a run of large ones has
 * made it take. So that is given back once the run is over. Smaller bounds of the heap would do the
 * same, at the price of slower requests all the time.
 */
export class TableGarbage {
  #tasks = 0;
  #dueAtMs = 0;

  add({ services }: NameTable, nowMs: number): void {
    for (const { tasks } of services) this.#tasks += tasks.length;
    this.#dueAtMs = Math.max(this.#dueAtMs, nowMs + quietMs);
  }

  sweep(nowMs: number): void {
    if (this.#tasks < tasksWorthAPause || nowMs < this.#dueAtMs) return;
    this.#tasks = 0;
    this.#dueAtMs = nowMs + apartMs;
    globalThis.gc?.({ type: "major", flavor: "last-resort" });
  }
}
