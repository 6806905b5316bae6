// Schedules the socket scans of task networks, so that their cost does not grow with the number of
// tasks.

import { maxPauseMs, type WatchedNetwork } from "./watched-network.ts";

/**
 * Fingerprints of old networks to read per `maxScanIntervalMs`. This caps the cost on an idle node.
 */
const maxSigns = 12;
/** A wakeup costs more than a dozen fingerprints, so an idle node reads them in larger batches. */
const maxSignsAtOnce = 120;

/** Decides which networks each round scans. */
export class NetworkTurns {
  /** Recently started networks, each scanned at its own interval. */
  readonly #young = new Set<WatchedNetwork>();
  /** The other networks, in round-robin order. */
  readonly #old = new Set<WatchedNetwork>();
  /** Old tasks on the host's network, which share one fingerprint. */
  readonly #sharing = new Set<WatchedNetwork>();

  /**
   * Whether the last sweep found no changed fingerprint. Otherwise a large batch would need many
   * slow reads.
   */
  isQuiet = false;

  /** The delay until the next round, or infinity if there is nothing to scan. */
  get pauseMs(): number {
    const ofOld = this.#old.size + this.#sharing.size > 0 ? this.sweepMs : Number.POSITIVE_INFINITY;
    return Math.min(ofOld, ...[...this.#young].map(({ pauseMs }) => pauseMs));
  }

  /**
   * The interval between sweeps of old networks. The batch size scales with it, so each is scanned
   * equally often.
   */
  get sweepMs(): number {
    const { size } = this.#old;
    const isAtRest = this.isQuiet && this.#young.size + this.#sharing.size === 0;
    if (size === 0 || !isAtRest) return maxPauseMs;
    return (maxPauseMs * Math.ceil(size / maxSigns)) / Math.ceil(size / maxSignsAtOnce);
  }

  /** Replaces the set of scheduled networks. Skips those whose sockets cannot be inspected. */
  keep(all: readonly WatchedNetwork[]): void {
    const unplaced = new Set(all.filter(({ owner }) => owner !== undefined));
    for (const group of [this.#young, this.#old, this.#sharing]) {
      for (const each of group) if (!unplaced.delete(each)) group.delete(each);
    }
    for (const each of unplaced) this.#young.add(each);
  }

  /** Call after a read: a network that has closed its last port may need frequent scans again. */
  review(network: WatchedNetwork): void {
    if (network.pauseMs >= maxPauseMs) return;
    if (this.#old.delete(network) || this.#sharing.delete(network)) this.#young.add(network);
  }

  young(): readonly WatchedNetwork[] {
    for (const each of this.#young) {
      if (each.pauseMs < maxPauseMs) continue;
      this.#young.delete(each);
      (each.owner?.kind === "processes" ? this.#sharing : this.#old).add(each);
    }
    return [...this.#young];
  }

  takeOld(): readonly WatchedNetwork[] {
    const next = this.#old
      .values()
      .take(Math.ceil((maxSigns * this.sweepMs) / maxPauseMs))
      .toArray();
    for (const each of next) {
      this.#old.delete(each);
      this.#old.add(each);
    }
    return [...next, ...this.#sharing];
  }
}
