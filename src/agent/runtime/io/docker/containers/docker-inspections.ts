// Caches container inspections, and invalidates them on engine events.

import type { ContainerInfo } from "dockerode";
import type { Container } from "../../../container-runtime.ts";

/**
 * Maximum number of containers whose last event is tracked. Clearing the cache costs one inspection
 * each.
 */
const maxNamed = 10_000;

type Entry = { readonly fingerprint: string; readonly container: Container };

/**
 * Lets a listing cost one request instead of one per container. An entry is valid while the event
 * stream is connected, no event has concerned the container, and its list entry is unchanged.
 */
export class InspectionCache {
  readonly #entries = new Map<string, Entry>();
  /** The sequence number of each container's last event. */
  readonly #namedAt = new Map<string, number>();
  #isHearing = false;
  /** Incremented on every event and connection change. */
  #heard = 0;
  /** The sequence number at which the cache was last cleared. */
  #forgottenAt = 0;

  /** Whether the event stream is connected. If so, containers without events are unchanged. */
  get isHearing(): boolean {
    return this.#isHearing;
  }

  get heard(): number {
    return this.#heard;
  }

  find(summary: ContainerInfo): Container | undefined {
    const entry = this.#entries.get(summary.Id);
    return entry?.fingerprint === fingerprintOf(summary) ? entry.container : undefined;
  }

  /**
   * Caches an inspection, unless the container has had an event since it began. Events of other
   * containers are ignored, since they are constant while many containers start.
   */
  remember(
    summary: ContainerInfo,
    container: Container,
    { heardBefore }: { readonly heardBefore: number },
  ): void {
    const changedAt = Math.max(this.#forgottenAt, this.#namedAt.get(summary.Id) ?? 0);
    if (!this.#isHearing || heardBefore < changedAt) return;
    this.#entries.set(summary.Id, { fingerprint: fingerprintOf(summary), container });
  }

  /**
   * Whether every container with an event after `sinceSequence` has been inspected since that
   * event.
   */
  areUpToDate(
    containers: readonly Container[],
    { heardBefore }: { readonly heardBefore: number },
  ): boolean {
    if (heardBefore === this.#heard) return true;
    if (heardBefore < this.#forgottenAt) return false;
    const shown = new Set<Container | undefined>(containers);
    return this.#namedAt
      .entries()
      .every(([id, at]) => at <= heardBefore || shown.has(this.#entries.get(id)?.container));
  }

  /** Evicts the entries of removed containers. */
  keepOnly(containerIds: ReadonlySet<string>): void {
    for (const id of this.#entries.keys()) if (!containerIds.has(id)) this.#entries.delete(id);
  }

  hear(containerId: string): void {
    this.#heard += 1;
    this.#entries.delete(containerId);
    if (this.#namedAt.size >= maxNamed) this.#forget();
    this.#namedAt.set(containerId, this.#heard);
  }

  /** Records a connection change and clears the cache, because events are missed in either case. */
  setHearing(isHearing: boolean): void {
    this.#isHearing = isHearing;
    this.#heard += 1;
    this.#forget();
  }

  #forget(): void {
    this.#forgottenAt = this.#heard;
    this.#entries.clear();
    this.#namedAt.clear();
  }
}

function fingerprintOf({ Names, State, Status, Ports, NetworkSettings }: ContainerInfo): string {
  const addresses = Object.values(NetworkSettings?.Networks ?? {}).map((each) => each.IPAddress);
  // From `Up 5 minutes (healthy)`, take only the part that does not change with time.
  const health = /\(.*\)/.exec(Status ?? "")?.[0];
  return JSON.stringify([Names, State, health, addresses, Ports]);
}
