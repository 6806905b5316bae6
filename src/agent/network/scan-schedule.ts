// Schedules the socket scans of task networks, so that their cost does not grow with the number of
// tasks.

import { maxScanIntervalMs, type WatchedNetwork } from "./watched-network.ts";

/**
 * Fingerprints of old networks to read per `maxScanIntervalMs`. This caps the cost on an idle node.
 */
const maxFingerprints = 12;
/** A wakeup costs more than a dozen fingerprints, so an idle node reads them in larger batches. */
const maxBatchSize = 120;

/** Decides which networks each round scans. */
export class ScanSchedule {
  /** Recently started networks, each scanned at its own interval. */
  readonly #young = new Set<WatchedNetwork>();
  /** The other networks, in round-robin order. */
  readonly #old = new Set<WatchedNetwork>();
  /** Old tasks on the host's network, which share one fingerprint. */
  readonly #onHostNetwork = new Set<WatchedNetwork>();

  /**
   * Whether the last sweep found no changed fingerprint. Otherwise a large batch would need many
   * slow reads.
   */
  isQuiet = false;

  /** The delay until the next round, or infinity if there is nothing to scan. */
  get intervalMs(): number {
    const sweepDelayMs =
      this.#old.size + this.#onHostNetwork.size > 0 ? this.sweepMs : Number.POSITIVE_INFINITY;
    return Math.min(sweepDelayMs, ...[...this.#young].map(({ intervalMs }) => intervalMs));
  }

  /**
   * The interval between sweeps of old networks. The batch size scales with it, so each is scanned
   * equally often.
   */
  get sweepMs(): number {
    const { size } = this.#old;
    const isIdle = this.isQuiet && this.#young.size + this.#onHostNetwork.size === 0;
    if (size === 0 || !isIdle) return maxScanIntervalMs;
    return (maxScanIntervalMs * Math.ceil(size / maxFingerprints)) / Math.ceil(size / maxBatchSize);
  }

  /** Replaces the set of scheduled networks. Skips those whose sockets cannot be inspected. */
  setNetworks(all: readonly WatchedNetwork[]): void {
    const added = new Set(all.filter(({ owner }) => owner !== undefined));
    for (const group of [this.#young, this.#old, this.#onHostNetwork]) {
      for (const each of group) if (!added.delete(each)) group.delete(each);
    }
    for (const each of added) this.#young.add(each);
  }

  /** Call after a read: a network that has closed its last port may need frequent scans again. */
  reschedule(network: WatchedNetwork): void {
    if (network.intervalMs >= maxScanIntervalMs) return;
    if (this.#old.delete(network) || this.#onHostNetwork.delete(network)) this.#young.add(network);
  }

  listYoung(): readonly WatchedNetwork[] {
    for (const each of this.#young) {
      if (each.intervalMs < maxScanIntervalMs) continue;
      this.#young.delete(each);
      (each.owner?.kind === "processes" ? this.#onHostNetwork : this.#old).add(each);
    }
    return [...this.#young];
  }

  takeOld(): readonly WatchedNetwork[] {
    const next = this.#old
      .values()
      .take(Math.ceil((maxFingerprints * this.sweepMs) / maxScanIntervalMs))
      .toArray();
    for (const each of next) {
      this.#old.delete(each);
      this.#old.add(each);
    }
    return [...next, ...this.#onHostNetwork];
  }
}
