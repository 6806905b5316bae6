/**
 * Counts a container's OOM kills by combining three incomplete sources:
 * - The cgroup counter is exact, but disappears when the container exits.
 * - Engine events arrive up to three times per kill, and are lost while disconnected.
 * - An inspection only shows whether there was a kill at any time.
 */
export class KillCount {
  #told: number;
  #kills: number;
  #isAlarmed = false;
  /** Set once a kill has terminated the container. Later events are duplicates. */
  #isClosed = false;

  constructor(told: number) {
    this.#told = told;
    this.#kills = told;
  }

  get told(): number {
    return this.#told;
  }

  /** Whether there is anything to {@link settle}. */
  get isOpen(): boolean {
    return this.#isAlarmed || this.#kills > this.#told;
  }

  alarm(): void {
    this.#isAlarmed = !this.#isClosed;
  }

  /** Raises the count to a value from the cgroup or an inspection. */
  atLeast(kills = 0): void {
    this.#kills = Math.max(this.#kills, kills);
  }

  /**
   * Returns the number of new kills. Call it after all events of a kill have arrived. The cgroup's
   * `counter` is authoritative; without it, the events count as one kill.
   */
  settle(counter: number | undefined, { hasEnded }: { readonly hasEnded: boolean }): number {
    this.atLeast(counter ?? this.#told + Number(this.#isAlarmed));
    const fresh = this.#kills - this.#told;
    this.#told = this.#kills;
    this.#isAlarmed = false;
    this.#isClosed ||= hasEnded && fresh > 0;
    return fresh;
  }
}
