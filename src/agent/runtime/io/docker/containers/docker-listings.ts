import type { ContainerInfo } from "dockerode";
import type { Abortable, Clock } from "../../../../../lib/index.ts";
import type { Container } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { EngineLife } from "../engine-life.ts";
import { withProcess } from "../streams/docker-process.ts";
import { createdContainerOf } from "./docker-container.ts";
import type { InspectionCache } from "./docker-inspections.ts";
import type { OwnDockerContainers } from "./docker-lifecycle.ts";

/** Inspections under way at a time while listing. */
const maxParallelInspections = 8;
/** A list holds so long while no event says otherwise; the agent looks anew less often. */
const maxListAgeMs = 20_000;

type Listing = {
  /** How much of what was heard and done it shows. */
  readonly heard: number;
  readonly deeds: number;
  readonly askedAtMs: number;
  readonly containers: readonly Container[];
};

type ListingParts = {
  readonly engine: DockerEngine;
  /** That all of this node's containers have. */
  readonly labels: readonly string[];
  readonly containers: OwnDockerContainers;
  readonly inspections: InspectionCache;
  readonly life: EngineLife;
  readonly clock: Clock;
};

/** Lists this node's containers, and asks the engine only where something may have changed. */
export class DockerListings {
  readonly #parts: ListingParts;
  #lastListing: Listing | undefined;
  /** Counts what the runtime has begun and ended to do to containers: events tell of it later. */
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
    // The event of a start comes a moment after its answer, so during the list that follows.
    if (inspections.areUpToDate(listed, { heardBefore: heard })) now.heard = inspections.heard;
    const containers = await life.judge(listed, { signal });
    this.#lastListing = { ...now, containers };
    return containers;
  }

  async #listAnew({ signal }: Abortable): Promise<readonly Container[]> {
    const { engine, labels, inspections } = this.#parts;
    const found = await engine.call(
      "The containers cannot be listed",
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
    if (inspected === undefined) return undefined; // Removed in between.
    const container = await withProcess(inspected);
    inspections.remember(summary, container, { heardBefore });
    return container;
  }

  /** Around whatever changes containers: a list from before it began, or ended, holds no longer. */
  deed(): Disposable {
    this.#deeds += 1;
    return {
      [Symbol.dispose]: () => {
        this.#deeds += 1;
      },
    };
  }
}
