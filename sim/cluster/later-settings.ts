// Draws what needs cluster version 11: written orders, deadlines, further schedules and cancellations.

import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { isJobMode, type ServiceSpec } from "../../src/model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  clusterVersionOf,
  maxClusterVersion,
} from "../../src/model/state/index.ts";

/** It has its own random numbers, so that a run without these settings stays as it was. */
export class LaterSettings {
  readonly #random: Random;
  /** The share of the deploys that write `order: start-first`. */
  readonly #writtenOrderRate: number;

  constructor(seed: number) {
    this.#random = seededRandom(seed + 11_000_000);
    this.#writtenOrderRate = this.#pick([0, 0.3, 1, 1]);
  }

  addTo(spec: ServiceSpec, state: ClusterState): ServiceSpec {
    if (clusterVersionOf(state) < maxClusterVersion) return spec;
    const { mode, update, schedule } = spec;
    if (!isJobMode(mode)) {
      const isWritten = update.order === "start-first" && this.#chance(this.#writtenOrderRate);
      return isWritten ? { ...spec, update: { ...update, waitsForRoom: true } } : spec;
    }
    const runDeadlineMs = this.#pick([undefined, undefined, 2_000, 10_000]);
    const time = this.#pick([
      undefined,
      { cron: "1-59/2 * * * *", timezone: "UTC" },
      { cron: "*/3 * * * *", timezone: "UTC", queuesRun: true },
      { cron: "* * * * *", timezone: "UTC", skipsMissed: true },
    ] as const);
    return {
      ...spec,
      ...(runDeadlineMs && { runDeadlineMs }),
      ...(schedule && time && { schedule: { ...schedule, more: [time] } }),
    };
  }

  /** Sometimes cancels an active run. */
  drawCancellation(state: ClusterState, nowMs: number): Command | undefined {
    if (clusterVersionOf(state) < maxClusterVersion) return undefined;
    const [service] =
      [...state.services].find(([, { runs }]) => runs?.at(-1)?.state === "active") ?? [];
    return service && this.#chance(0.15) ? { kind: "cancel_runs", service, nowMs } : undefined;
  }

  #chance(rate: number): boolean {
    return this.#random.next() < rate;
  }

  #pick<Value>(values: readonly [Value, ...Value[]]): Value {
    return values[randomBelow(this.#random, values.length)] as Value;
  }
}
