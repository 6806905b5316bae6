// Lists this node's Docker containers, with caching.

import type { ContainerInfo } from "dockerode";
import type { Abortable, Clock } from "../../../../../lib/index.ts";
import type { Container } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { EngineLife } from "../engine-life.ts";
import { withProcess } from "../streams/docker-process.ts";
import { createdContainerOf } from "./docker-container.ts";
import type { InspectionCache } from "./docker-inspections.ts";
import type { OwnDockerContainers } from "./docker-lifecycle.ts";

const maxParallelInspections = 8;
/** Maximum age of a cached listing. Shorter than the agent's resync interval. */
const maxListAgeMs = 20_000;

type Listing = {
  /** The event sequence number and mutation count that the listing reflects. */
  readonly heard: number;
  readonly deeds: number;
  readonly askedAtMs: number;
  readonly containers: readonly Container[];
};

type ListingParts = {
  readonly engine: DockerEngine;
  /** The label filter that selects this node's containers. */
  readonly labels: readonly string[];
  readonly containers: OwnDockerContainers;
  readonly inspections: InspectionCache;
  readonly life: EngineLife;
  readonly clock: Clock;
};

/** Queries the engine only if something may have changed. */
export class DockerListings {
  readonly #parts: ListingParts;
  #lastListing: Listing | undefined;
  /**
   * Incremented when the runtime begins or finishes changing a container, since the events arrive
   * later.
   */
  #deeds = 0;

  constructor(parts: ListingParts) {
    this.#parts = parts;
  }

  async list({ signal }: Abortable): Promise<readonly Container[]> {
    const { inspections, life, clock } = this.#parts;
    const { heard, isHearing } = inspections;
    const now = { heard, deeds: this.#deeds, askedAtMs: clock.monotonic() };
    const last = this.#lastListing;
    const isLatest = isHearing && last?.heard === now.heard && last.deeds === now.deeds;
    if (isLatest && now.askedAtMs - last.askedAtMs < maxListAgeMs) return last.containers;
    const listed = await this.#listAnew({ signal });
    // A start event arrives just after the start response, and so during the listing that follows
    // it.
    if (inspections.areUpToDate(listed, { heardBefore: heard })) now.heard = inspections.heard;
    const containers = await life.judge(listed, { signal });
    this.#lastListing = { ...now, containers };
    return containers;
  }

  async #listAnew({ signal }: Abortable): Promise<readonly Container[]> {
    const { engine, labels, inspections } = this.#parts;
    const found = await engine.call(
      "Cannot list containers",
      (abortSignal) =>
        engine.docker.listContainers({
          all: true,
          filters: { label: [...labels] },
          abortSignal,
        }),
      { signal },
    );
    inspections.keepOnly(new Set(found.map(({ Id }) => Id)));
    const waiting = [...found];
    const containers: Container[] = [];
    const worker = async () => {
      for (let summary = waiting.pop(); summary !== undefined; summary = waiting.pop()) {
        const container = await this.#look(summary, { signal });
        if (container !== undefined) containers.push(container);
      }
    };
    await Promise.all(Array.from({ length: maxParallelInspections }, worker));
    return containers.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  async #look(summary: ContainerInfo, { signal }: Abortable): Promise<Container | undefined> {
    const { containers, inspections } = this.#parts;
    const known = inspections.find(summary) ?? createdContainerOf(summary);
    if (known !== undefined) return known;
    const heardBefore = inspections.heard;
    const inspected = await containers.inspect(summary.Id, { signal });
    if (inspected === undefined) return undefined; // Removed since the listing.
    const container = await withProcess(inspected);
    inspections.remember(summary, container, { heardBefore });
    return container;
  }

  /** Hold this while changing containers. It invalidates the cached listing at both ends. */
  deed(): Disposable {
    this.#deeds += 1;
    return {
      [Symbol.dispose]: () => {
        this.#deeds += 1;
      },
    };
  }
}
