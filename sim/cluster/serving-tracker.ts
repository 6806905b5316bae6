// Records when each task was actually serving, as ground truth for the checkers.

import type { Container } from "../../src/agent/runtime/index.ts";
import type { TaskId } from "../../src/lib/index.ts";
import type { SimCluster } from "./cluster.ts";
import { taskOf } from "./engine.ts";
import type { SimHost } from "./host.ts";

type Serving = { readonly sinceMs: number; lastMs: number };

/** The checkers' polling interval. */
export const pollMs = 250;

/** Polls the engines directly, regardless of what nodes report. */
export class ServingTracker {
  readonly #cluster: SimCluster;
  readonly #serving = new Map<TaskId, Serving>();
  /** When a fault was last injected into each task's container. */
  readonly #faultAtMs = new Map<TaskId, number>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  poll(): void {
    const nowMs = this.#cluster.queue.now;
    for (const host of this.#cluster.hosts) {
      for (const container of host.engine.running()) {
        if (!isServing(host, container)) continue;
        const id = taskOf(container);
        const known = this.#serving.get(id);
        if (known !== undefined && nowMs - known.lastMs <= pollMs) known.lastMs = nowMs;
        else this.#serving.set(id, { sinceMs: nowMs, lastMs: nowMs });
      }
    }
  }

  recordFault(id: TaskId): void {
    this.#faultAtMs.set(id, this.#cluster.queue.now);
  }

  hadFaultWithin(id: TaskId, ms: number): boolean {
    return this.#cluster.queue.now - (this.#faultAtMs.get(id) ?? Number.NEGATIVE_INFINITY) <= ms;
  }

  servedWithin(id: TaskId, ms: number): boolean {
    const lastMs = this.#serving.get(id)?.lastMs;
    return lastMs !== undefined && this.#cluster.queue.now - lastMs <= ms;
  }

  /** How long a task has been serving continuously. 0 if it is not serving. */
  servesForMs(id: TaskId): number {
    return this.servedForMs(id, { endedWithinMs: pollMs });
  }

  /** Like {@link servesForMs}, but also counts a period that ended within `endedWithinMs`. */
  servedForMs(id: TaskId, { endedWithinMs }: { readonly endedWithinMs: number }): number {
    const known = this.#serving.get(id);
    const nowMs = this.#cluster.queue.now;
    if (known === undefined || nowMs - known.lastMs > endedWithinMs) return 0;
    return nowMs - known.lastMs > pollMs ? known.lastMs - known.sinceMs : nowMs - known.sinceMs;
  }
}

function isServing(host: SimHost, container: Container): boolean {
  const name = host.engine.nameOf(container.id);
  return !hasCheck(host, container) || host.engine.isHealthy(name);
}

function hasCheck({ engine }: SimHost, { id }: Container): boolean {
  return engine.memory.find(id)?.request.template.healthCheck !== undefined;
}
