// Forces a garbage collection after a burst of large route tables, to return memory to the OS.

import type { DiscoveryTable } from "../discovery/index.ts";

/** Tables with this many tasks in total leave about 10 MB of garbage. */
const gcThresholdTasks = 3_000;
const quietMs = 4_000;
/** A collection pauses all traffic for about 50 ms. */
const minIntervalMs = 60_000;

/**
 * Each table turns the previous one into garbage, and V8 keeps the heap that a burst made it grow.
 * Lower heap limits would also prevent that, but would slow down every request.
 */
export class TableGcScheduler {
  #tasks = 0;
  #dueAtMs = 0;

  add({ services }: DiscoveryTable, nowMs: number): void {
    for (const { tasks } of services) this.#tasks += tasks.length;
    this.#dueAtMs = Math.max(this.#dueAtMs, nowMs + quietMs);
  }

  sweep(nowMs: number): void {
    if (this.#tasks < gcThresholdTasks || nowMs < this.#dueAtMs) return;
    this.#tasks = 0;
    this.#dueAtMs = nowMs + minIntervalMs;
    globalThis.gc?.({ type: "major", flavor: "last-resort" });
  }
}
