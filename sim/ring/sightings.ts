// Records when each task was actually serving, as ground truth for the checkers.

import type { Container } from "../../src/agent/runtime/index.ts";
import type { TaskId } from "../../src/lib/index.ts";
import { taskOf } from "./engine.ts";
import type { Host } from "./host.ts";
import type { Ring } from "./ring.ts";

type Serving = { readonly sinceMs: number; lastMs: number };

/** The checkers' polling interval. */
export const lookMs = 250;

/** Polls the engines directly, regardless of what nodes report. */
export class Sightings {
  readonly #ring: Ring;
  readonly #serving = new Map<TaskId, Serving>();
  /** When a fault was last injected into each task's container. */
  readonly #hurtAtMs = new Map<TaskId, number>();

  constructor(ring: Ring) {
    this.#ring = ring;
  }

  look(): void {
    const nowMs = this.#ring.queue.now;
    for (const host of this.#ring.hosts) {
      for (const container of host.engine.running()) {
        if (!isServing(host, container)) continue;
        const id = taskOf(container);
        const known = this.#serving.get(id);
        if (known !== undefined && nowMs - known.lastMs <= lookMs) known.lastMs = nowMs;
        else this.#serving.set(id, { sinceMs: nowMs, lastMs: nowMs });
      }
    }
  }

  hurt(id: TaskId): void {
    this.#hurtAtMs.set(id, this.#ring.queue.now);
  }

  wasHurtWithin(id: TaskId, ms: number): boolean {
    return this.#ring.queue.now - (this.#hurtAtMs.get(id) ?? Number.NEGATIVE_INFINITY) <= ms;
  }

  servedWithin(id: TaskId, ms: number): boolean {
    const lastMs = this.#serving.get(id)?.lastMs;
    return lastMs !== undefined && this.#ring.queue.now - lastMs <= ms;
  }

  /** How long a task has been serving continuously. 0 if it is not serving. */
  servesForMs(id: TaskId): number {
    return this.servedForMs(id, { endedWithinMs: lookMs });
  }

  /** Like {@link servesForMs}, but also counts a period that ended within `endedWithinMs`. */
  servedForMs(id: TaskId, { endedWithinMs }: { readonly endedWithinMs: number }): number {
    const known = this.#serving.get(id);
    const nowMs = this.#ring.queue.now;
    if (known === undefined || nowMs - known.lastMs > endedWithinMs) return 0;
    return nowMs - known.lastMs > lookMs ? known.lastMs - known.sinceMs : nowMs - known.sinceMs;
  }
}

function isServing(host: Host, container: Container): boolean {
  const name = host.engine.nameOf(container.id);
  return !hasCheck(host, container) || host.engine.isHealthy(name);
}

function hasCheck({ engine }: Host, { id }: Container): boolean {
  return engine.memory.find(id)?.request.template.healthCheck !== undefined;
}
