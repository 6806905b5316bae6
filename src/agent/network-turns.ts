import { maxPauseMs, type WatchedNetwork } from "./watched-network.ts";

/** Of networks that are no longer young, in one round: an idle machine pays the same for any number. */
const maxSigns = 12;

/** Whose turn it is to be looked at. A round touches no network whose turn it is not. */
export class NetworkTurns {
  /** Each at its own pace. */
  readonly #young = new Set<WatchedNetwork>();
  /** The one that has waited longest comes first. */
  readonly #old = new Set<WatchedNetwork>();
  /** Old ones that share the one sign of the machine. */
  readonly #sharing = new Set<WatchedNetwork>();

  /** Until the next round; infinite where there is nothing to look at. */
  get pauseMs(): number {
    const ofOld = this.#old.size + this.#sharing.size > 0 ? maxPauseMs : Number.POSITIVE_INFINITY;
    return Math.min(ofOld, ...[...this.#young].map(({ pauseMs }) => pauseMs));
  }

  /** From now on exactly these take turns, as far as they can be seen. */
  keep(all: readonly WatchedNetwork[]): void {
    const unplaced = new Set(all.filter(({ owner }) => owner !== undefined));
    for (const group of [this.#young, this.#old, this.#sharing]) {
      for (const each of group) if (!unplaced.delete(each)) group.delete(each);
    }
    for (const each of unplaced) this.#young.add(each);
  }

  /** After it was read: one that has closed its last port may be in a hurry again. */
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
    const next = this.#old.values().take(maxSigns).toArray();
    for (const each of next) {
      this.#old.delete(each);
      this.#old.add(each);
    }
    return [...next, ...this.#sharing];
  }
}
