import type { ServiceKey } from "../../../lib/index.ts";
import type { DemandFigures } from "../../control-protocol.ts";
import type { RouteTable } from "../../route-table.ts";
import { wantedPollMs } from "../limits.ts";
import { ServiceDemand } from "./service-demand.ts";

/** Tracks the load and the held traffic of all services that autoscale on requests. */
export class Demands {
  readonly #nowMs: () => number;
  #all = new Map<ServiceKey, ServiceDemand>();
  #question:
    | { readonly services: ReadonlySet<ServiceKey>; readonly answer: () => void }
    | undefined;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  of(service: ServiceKey): ServiceDemand | undefined {
    return this.#all.get(service);
  }

  /**
   * Returns a function that releases held traffic. Call it once routes and discovery use the table.
   */
  goBy({ metered = [] }: Pick<RouteTable, "metered">): () => void {
    const before = this.#all;
    for (const demand of before.values()) demand.holdMs = undefined;
    this.#all = new Map();
    for (const { service, holdMs, isAsleep = false } of metered) {
      const onHeld = () => {
        if (this.#question?.services.has(service)) this.#question.answer();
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

  take(): DemandFigures {
    return Object.fromEntries([...this.#all].map(([service, demand]) => [service, demand.take()]));
  }

  /**
   * Resolves with those of `services` that have held traffic, as soon as there is one. Also
   * resolves on timeout, or when the next poll starts.
   */
  async wanted(services: readonly ServiceKey[]): Promise<readonly ServiceKey[]> {
    const isWanted = (service: ServiceKey) => (this.of(service)?.held ?? 0) > 0;
    this.#question?.answer();
    if (!services.some(isWanted)) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, wantedPollMs).unref();
      this.#question = { services: new Set(services), answer: resolve };
      await promise;
      clearTimeout(timer);
    }
    return services.filter(isWanted);
  }

  /** Fails all held traffic, since no further table will arrive. */
  close(): void {
    this.goBy({})();
  }
}
