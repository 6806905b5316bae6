/**
 * Counts a container's OOM kills by combining three incomplete sources:
 * - The cgroup counter is exact, but disappears when the container exits.
 * - Engine events arrive up to three times per kill, and are lost while disconnected.
 * - An inspection only shows whether there was a kill at any time.
 */
export class OomKillCounter {
  #reported: number;
  #kills: number;
  #hasEvent = false;
  /** Set once a kill has terminated the container. Later events are duplicates. */
  #isClosed = false;

  constructor(reported: number) {
    this.#reported = reported;
    this.#kills = reported;
  }

  get reported(): number {
    return this.#reported;
  }

  /** Whether there is anything to {@link settle}. */
  get hasPending(): boolean {
    return this.#hasEvent || this.#kills > this.#reported;
  }

  recordEvent(): void {
    this.#hasEvent = !this.#isClosed;
  }

  /** Raises the count to a value from the cgroup or an inspection. */
  raiseTo(kills = 0): void {
    this.#kills = Math.max(this.#kills, kills);
  }

  /**
   * Returns the number of new kills. Call it after all events of a kill have arrived. The cgroup's
   * `counter` is authoritative; without it, the events count as one kill.
   */
  settle(counter: number | undefined, { hasEnded }: { readonly hasEnded: boolean }): number {
    this.raiseTo(counter ?? this.#reported + Number(this.#hasEvent));
    const newKills = this.#kills - this.#reported;
    this.#reported = this.#kills;
    this.#hasEvent = false;
    this.#isClosed ||= hasEnded && newKills > 0;
    return newKills;
  }
}
