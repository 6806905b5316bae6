import type { ServiceKey } from "../../../lib/index.ts";
import type { DemandMetrics } from "../../control-protocol.ts";
import type { RouteTable } from "../../route-table.ts";
import { heldPollMs } from "../limits.ts";
import { ServiceDemand } from "./service-demand.ts";

/** Tracks the load and the held traffic of all services that autoscale on requests. */
export class DemandTracker {
  readonly #nowMs: () => number;
  #all = new Map<ServiceKey, ServiceDemand>();
  #poll: { readonly services: ReadonlySet<ServiceKey>; readonly resolve: () => void } | undefined;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  of(service: ServiceKey): ServiceDemand | undefined {
    return this.#all.get(service);
  }

  /**
   * Returns a function that releases held traffic. Call it once routes and discovery use the table.
   */
  applyTable({ metered = [] }: Pick<RouteTable, "metered">): () => void {
    const before = this.#all;
    for (const demand of before.values()) demand.holdMs = undefined;
    this.#all = new Map();
    for (const { service, holdMs, isAsleep = false } of metered) {
      const onHeld = () => {
        if (this.#poll?.services.has(service)) this.#poll.resolve();
      };
      const demand = before.get(service) ?? new ServiceDemand({ nowMs: this.#nowMs, onHeld });
      demand.holdMs = holdMs;
      demand.isAsleep = isAsleep;
      this.#all.set(service, demand);
    }
    return () => {
      for (const demand of before.values()) demand.review();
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

  /** Fails all held traffic, since no further table will arrive. */
  close(): void {
    this.applyTable({})();
  }
}
