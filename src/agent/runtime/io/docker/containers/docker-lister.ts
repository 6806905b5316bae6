// Lists this node's Docker containers, with caching.

import type { ContainerInfo } from "dockerode";
import type { Abortable, Clock } from "../../../../../lib/index.ts";
import type { ContainerPauses } from "../../../container-pauses.ts";
import type { Container } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { EngineRestartDetector } from "../engine-restart-detector.ts";
import { withVerifiedPid } from "../streams/verify-pid.ts";
import { parseCreatedContainer } from "./docker-container.ts";
import type { OwnedDockerContainers } from "./docker-lifecycle.ts";
import type { InspectionCache } from "./inspection-cache.ts";

const maxParallelInspections = 8;
/** Maximum age of a cached listing. Shorter than the agent's resync interval. */
const maxListAgeMs = 20_000;

type Listing = {
  /** The event sequence number and mutation count that the listing reflects. */
  readonly sequence: number;
  readonly mutations: number;
  readonly requestedAtMs: number;
  readonly containers: readonly Container[];
};

type DockerListerOptions = {
  readonly engine: DockerEngine;
  /** The label filter that selects this node's containers. */
  readonly labels: readonly string[];
  readonly containers: OwnedDockerContainers;
  readonly inspections: InspectionCache;
  readonly restartDetector: EngineRestartDetector;
  readonly pauses?: Pick<ContainerPauses, "overlaps"> | undefined;
  readonly clock: Clock;
};

/** Queries the engine only if something may have changed. */
export class DockerLister {
  readonly #options: DockerListerOptions;
  #lastListing: Listing | undefined;
  /**
   * Incremented when the runtime begins or finishes changing a container, since the events arrive
   * later.
   */
  #mutations = 0;

  constructor(options: DockerListerOptions) {
    this.#options = options;
  }

  async list({ signal }: Abortable): Promise<readonly Container[]> {
    const { inspections, restartDetector, clock } = this.#options;
    const { sequence, isConnected } = inspections;
    const current = { sequence, mutations: this.#mutations, requestedAtMs: clock.monotonic() };
    const last = this.#lastListing;
    const isLatest =
      isConnected && last?.sequence === current.sequence && last.mutations === current.mutations;
    if (isLatest && current.requestedAtMs - last.requestedAtMs < maxListAgeMs)
      return last.containers;
    const listed = await this.#fetch({ signal });
    // A start event arrives just after the start response, and so during the listing that follows
    // it.
    if (inspections.areUpToDate(listed, { sinceSequence: sequence }))
      current.sequence = inspections.sequence;
    const containers = await restartDetector.classifyExits(listed, { signal });
    this.#lastListing = { ...current, containers };
    return containers;
  }

  async #fetch({ signal }: Abortable): Promise<readonly Container[]> {
    const { engine, labels, inspections } = this.#options;
    const query = { all: true, filters: { label: [...labels] } };
    const found = await engine.listContainers("Cannot list containers", query, { signal });
    inspections.keepOnly(new Set(found.map(({ Id }) => Id)));
    const queue = [...found];
    const containers: Container[] = [];
    const worker = async () => {
      for (let summary = queue.pop(); summary !== undefined; summary = queue.pop()) {
        const container = await this.#inspect(summary, { signal });
        if (container !== undefined) containers.push(container);
      }
    };
    await Promise.all(Array.from({ length: maxParallelInspections }, worker));
    return containers.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  async #inspect(summary: ContainerInfo, { signal }: Abortable): Promise<Container | undefined> {
    const { containers, inspections, pauses } = this.#options;
    const cached = inspections.find(summary) ?? parseCreatedContainer(summary);
    if (cached !== undefined) return cached;
    const sinceSequence = inspections.sequence;
    const inspected = await containers.inspect(summary.Id, { signal });
    if (inspected === undefined) return undefined; // Removed since the listing.
    const container = await withVerifiedPid(inspected);
    const { imageHealth } = container;
    const { lastCheck } = inspected;
    const wasPaused = lastCheck && pauses?.overlaps(lastCheck.startMs, lastCheck.endMs);
    // Not cached, since the engine sends no event if the next check fails too.
    if (wasPaused && imageHealth?.status === "unhealthy")
      return { ...container, imageHealth: { ...imageHealth, isInconclusive: true } };
    inspections.store(summary, container, { sinceSequence });
    return container;
  }

  /** Hold this while changing containers. It invalidates the cached listing at both ends. */
  trackMutation(): Disposable {
    this.#mutations += 1;
    return {
      [Symbol.dispose]: () => {
        this.#mutations += 1;
      },
    };
  }
}
