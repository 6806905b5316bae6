// Delays informational changes, such as start progress and new events, so that they usually leave
// with a report that has to be sent anyway.

import type { Clock, NodeId, ReadableCell } from "../../lib/index.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import type { ClusterState } from "../../model/state/index.ts";

const delay = { minMs: 500, perBusyNodeMs: 150, maxMs: 10_000 };
/** How long a node counts as busy after one of its tasks was created, stopped or deleted. */
const busyMs = 60_000;
/** Shared, because an abort without a reason captures a stack trace each time. */
const cancelled = new Error("The progress was sent with another report.");

/**
 * Every node receives every report, so the delay grows with the number of nodes whose tasks are
 * changing. A rollout then causes about as much progress per second on sixty nodes as on three.
 */
export class ProgressTimer implements Disposable {
  readonly #clock: Clock;
  readonly #changedAtMs = new Map<NodeId, number>();
  readonly #unsubscribe: () => void;
  #running: AbortController | undefined;

  constructor(state: ReadableCell<ClusterState>, clock: Clock) {
    this.#clock = clock;
    let seen = state.get().tasks;
    this.#unsubscribe = state.subscribe(() => {
      const { tasks } = state.get();
      for (const { before, after } of diffMaps(seen, tasks)) {
        const task = after ?? before;
        if (task !== undefined) this.#changedAtMs.set(task.nodeId, clock.monotonic());
      }
      seen = tasks;
    });
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** Calls `send` after the delay. Does nothing if the timer is running already. */
  start(send: () => void): void {
    if (this.isRunning) return;
    this.#running = new AbortController();
    const expire = () => {
      this.#running = undefined;
      send();
    };
    // Rejects only when it is cancelled.
    const { signal } = this.#running;
    this.#clock.sleep(this.#computeDelayMs(), { signal }).then(expire, () => undefined);
  }

  cancel(): void {
    this.#running?.abort(cancelled);
    this.#running = undefined;
  }

  [Symbol.dispose](): void {
    this.#unsubscribe();
    this.cancel();
  }

  #computeDelayMs(): number {
    const sinceMs = this.#clock.monotonic() - busyMs;
    for (const [node, atMs] of this.#changedAtMs)
      if (atMs < sinceMs) this.#changedAtMs.delete(node);
    const scaledMs = this.#changedAtMs.size * delay.perBusyNodeMs;
    return Math.min(delay.maxMs, Math.max(delay.minMs, scaledMs));
  }
}
