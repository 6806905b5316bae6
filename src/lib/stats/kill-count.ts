/**
 * How many processes of a container were killed for lack of memory since its start. Of the three
 * who know, none is enough:
 * - the control group counts exactly, but is gone the moment the container ends;
 * - the engine's alarms come up to three times for one kill, and not while nobody listens;
 * - its inspection says only whether there was any, however long before the end.
 */
export class KillCount {
  #told: number;
  #kills: number;
  #isAlarmed = false;
  /** No alarm can be of a further kill: one has ended the container. */
  #isClosed = false;

  constructor(told: number) {
    this.#told = told;
    this.#kills = told;
  }

  get told(): number {
    return this.#told;
  }

  /** Whether there is something to {@link settle}. */
  get isOpen(): boolean {
    return this.#isAlarmed || this.#kills > this.#told;
  }

  alarm(): void {
    this.#isAlarmed = !this.#isClosed;
  }

  /** The control group, or the inspection, knows of so many. */
  atLeast(kills = 0): void {
    this.#kills = Math.max(this.#kills, kills);
  }

  /**
   * How many are new, once the alarms of one kill have all come. Where the control group still
   * has its `counter`, that is the truth; else they stand for one kill.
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
