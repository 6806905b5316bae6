// Forces a garbage collection after a burst of large route tables, to return memory to the OS.

import type { NameTable } from "../discovery/index.ts";

/** Tables with this many tasks in total leave about 10 MB of garbage. */
const tasksWorthAPause = 3_000;
const quietMs = 4_000;
/** A collection pauses all traffic for about 50 ms. */
const apartMs = 60_000;

/**
 * Each table turns the previous one into garbage, and V8 keeps the heap that a burst made it grow.
 * Lower heap limits would also prevent that, but would slow down every request.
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
