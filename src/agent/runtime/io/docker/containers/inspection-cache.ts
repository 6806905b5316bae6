// Caches container inspections, and invalidates them on engine events.

import type { ContainerInfo } from "dockerode";
import type { Container } from "../../../container-runtime.ts";

/**
 * Maximum number of containers whose last event is tracked. Clearing the cache costs one inspection
 * each.
 */
const maxTracked = 10_000;

type Entry = { readonly fingerprint: string; readonly container: Container };

/**
 * Lets a listing cost one request instead of one per container. An entry is valid while the event
 * stream is connected, no event has concerned the container, and its list entry is unchanged.
 */
export class InspectionCache {
  readonly #entries = new Map<string, Entry>();
  /** The sequence number of each container's last event. */
  readonly #lastEventAt = new Map<string, number>();
  #isConnected = false;
  /** Incremented on every event and connection change. */
  #sequence = 0;
  /** The sequence number at which the cache was last cleared. */
  #clearedAt = 0;

  /** Whether the event stream is connected. If so, containers without events are unchanged. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  get sequence(): number {
    return this.#sequence;
  }

  find(summary: ContainerInfo): Container | undefined {
    const entry = this.#entries.get(summary.Id);
    return entry?.fingerprint === fingerprintOf(summary) ? entry.container : undefined;
  }

  /**
   * Caches an inspection, unless the container has had an event since it began. Events of other
   * containers are ignored, since they are constant while many containers start.
   */
  store(
    summary: ContainerInfo,
    container: Container,
    { sinceSequence }: { readonly sinceSequence: number },
  ): void {
    const changedAt = Math.max(this.#clearedAt, this.#lastEventAt.get(summary.Id) ?? 0);
    if (!this.#isConnected || sinceSequence < changedAt) return;
    this.#entries.set(summary.Id, { fingerprint: fingerprintOf(summary), container });
  }

  /**
   * Whether every container with an event after `sinceSequence` has been inspected since that
   * event.
   */
  areUpToDate(
    containers: readonly Container[],
    { sinceSequence }: { readonly sinceSequence: number },
  ): boolean {
    if (sinceSequence === this.#sequence) return true;
    if (sinceSequence < this.#clearedAt) return false;
    const listed = new Set<Container | undefined>(containers);
    return this.#lastEventAt
      .entries()
      .every(([id, at]) => at <= sinceSequence || listed.has(this.#entries.get(id)?.container));
  }

  /** Evicts the entries of removed containers. */
  keepOnly(containerIds: ReadonlySet<string>): void {
    for (const id of this.#entries.keys()) if (!containerIds.has(id)) this.#entries.delete(id);
  }

  invalidate(containerId: string): void {
    this.#sequence += 1;
    this.#entries.delete(containerId);
    if (this.#lastEventAt.size >= maxTracked) this.#clear();
    this.#lastEventAt.set(containerId, this.#sequence);
  }

  /** Records a connection change and clears the cache, because events are missed in either case. */
  setConnected(isConnected: boolean): void {
    this.#isConnected = isConnected;
    this.#sequence += 1;
    this.#clear();
  }

  #clear(): void {
    this.#clearedAt = this.#sequence;
    this.#entries.clear();
    this.#lastEventAt.clear();
  }
}

function fingerprintOf({ Names, State, Status, Ports, NetworkSettings }: ContainerInfo): string {
  const addresses = Object.values(NetworkSettings?.Networks ?? {}).map((each) => each.IPAddress);
  // From `Up 5 minutes (healthy)`, take only the part that does not change with time.
  const health = /\(.*\)/.exec(Status ?? "")?.[0];
  return JSON.stringify([Names, State, health, addresses, Ports]);
}
