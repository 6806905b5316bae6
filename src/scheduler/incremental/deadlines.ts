/** One time per key. The earliest is cached, so that the keys are walked only when it changes. */
export class Deadlines<Key> {
  readonly #timesMs = new Map<Key, number>();
  #earliestMs: number | undefined;

  /** Infinite if there is no deadline. */
  get earliestMs(): number {
    this.#earliestMs ??= this.#timesMs.values().reduce((a, b) => Math.min(a, b), Infinity);
    return this.#earliestMs;
  }

  /** An infinite time removes the key's deadline. */
  set(key: Key, timeMs: number): void {
    if (timeMs <= (this.#earliestMs ?? -Infinity)) this.#earliestMs = timeMs;
    else if (this.#timesMs.get(key) === this.#earliestMs) this.#earliestMs = undefined;
    if (timeMs === Infinity) this.#timesMs.delete(key);
    else this.#timesMs.set(key, timeMs);
  }

  dueAt(nowMs: number): readonly Key[] {
    if (this.earliestMs > nowMs) return [];
    return [...this.#timesMs].filter(([, timeMs]) => timeMs <= nowMs).map(([key]) => key);
  }
}
