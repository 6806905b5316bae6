import { maxPauseMs, type WatchedNetwork } from "./watched-network.ts";

/** Of networks that are no longer young, in `maxPauseMs`: an idle machine pays the same for any number. */
const maxSigns = 12;
/** To be woken costs more than a dozen signs do, so where nothing hurries more are read at once. */
const maxSignsAtOnce = 120;

/** Whose turn it is to be looked at. A round touches no network whose turn it is not. */
export class NetworkTurns {
  /** Each at its own pace. */
  readonly #young = new Set<WatchedNetwork>();
  /** The one that has waited longest comes first. */
  readonly #old = new Set<WatchedNetwork>();
  /** Old ones that share the one sign of the machine. */
  readonly #sharing = new Set<WatchedNetwork>();

  /** The last sweep has found no sign of change. Else most would have to be read, which takes long. */
  isQuiet = false;

  /** Until the next round; infinite where there is nothing to look at. */
  get pauseMs(): number {
    const ofOld = this.#old.size + this.#sharing.size > 0 ? this.sweepMs : Number.POSITIVE_INFINITY;
    return Math.min(ofOld, ...[...this.#young].map(({ pauseMs }) => pauseMs));
  }

  /** Between two rounds that look at old ones. Each has its turn as often, however long this is. */
  get sweepMs(): number {
    const { size } = this.#old;
    const isAtRest = this.isQuiet && this.#young.size + this.#sharing.size === 0;
    if (size === 0 || !isAtRest) return maxPauseMs;
    return (maxPauseMs * Math.ceil(size / maxSigns)) / Math.ceil(size / maxSignsAtOnce);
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
