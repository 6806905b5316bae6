import type { ServiceKey } from "../../../lib/index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import type { DemandMetrics } from "../../control-protocol.ts";
import type { IndexedTable } from "../../table/indexed-table.ts";
import { heldPollMs } from "../limits.ts";
import { ServiceDemand } from "./service-demand.ts";

/** Adds the load of another thread or process to `sums`, for the services that `sums` has. */
export function addDemand(sums: DemandMetrics, other: DemandMetrics): void {
  for (const [service, sum] of Object.entries(sums)) {
    sum.concurrency += other[service]?.concurrency ?? 0;
    sum.isUsed ||= other[service]?.isUsed === true;
  }
}

/** Tracks the load and the held traffic of all services that autoscale on requests. */
export class DemandTracker {
  readonly #nowMs: () => number;
  readonly #all = new Map<string, ServiceDemand>();
  #metered: IndexedTable["metered"] = new Map();
  #poll: { readonly services: ReadonlySet<string>; readonly resolve: () => void } | undefined;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  of(service: ServiceKey): ServiceDemand | undefined {
    return this.#all.get(service);
  }

  /**
   * Returns a function that releases held traffic. Call it once routes and discovery use the table.
   */
  applyTable({ metered }: Pick<IndexedTable, "metered">): () => void {
    const removed: ServiceDemand[] = [];
    for (const { key, after } of diffMaps(this.#metered, metered)) {
      const onHeld = () => {
        if (this.#poll?.services.has(key)) this.#poll.resolve();
      };
      const demand = this.#all.get(key) ?? new ServiceDemand({ nowMs: this.#nowMs, onHeld });
      demand.holdMs = after?.holdMs;
      demand.isAsleep = after?.isAsleep ?? false;
      if (after !== undefined) this.#all.set(key, demand);
      else if (this.#all.delete(key)) removed.push(demand);
    }
    this.#metered = metered;
    return () => {
      for (const demand of removed) demand.review();
      this.sweep();
    };
  }

  sweep(): void {
    for (const demand of this.#all.values()) demand.review();
  }

  take(): DemandMetrics {
    return Object.fromEntries([...this.#all].map(([service, demand]) => [service, demand.take()]));
  }

  /**
   * Resolves with those of `services` that have held traffic, as soon as there is one. Also
   * resolves on timeout, or when the next poll starts.
   */
  async pollHeldServices(services: readonly ServiceKey[]): Promise<readonly ServiceKey[]> {
    const hasHeld = (service: ServiceKey) => (this.of(service)?.held ?? 0) > 0;
    this.#poll?.resolve();
    if (!services.some(hasHeld)) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, heldPollMs).unref();
      this.#poll = { services: new Set(services), resolve };
      await promise;
      clearTimeout(timer);
    }
    return services.filter(hasHeld);
  }

  /** Fails all held traffic, since no further table will arrive. Open uses are still counted. */
  close(): void {
    for (const demand of this.#all.values()) demand.holdMs = undefined;
    this.sweep();
  }
}
