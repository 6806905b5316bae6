/** Limits concurrent DNS queries or connections, per source and in total. */
export class Quota {
  readonly #limits: Limits;
  readonly #taken = new Map<string, number>();
  #total = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Acquires a permit. Returns undefined at the limit. */
  take(source: string): Disposable | undefined {
    const { each, all } = this.#limits;
    if (this.#total >= all || (this.#taken.get(source) ?? 0) >= each) return undefined;
    this.#count(source, 1);
    return { [Symbol.dispose]: () => this.#count(source, -1) };
  }

  #count(source: string, change: number): void {
    const taken = (this.#taken.get(source) ?? 0) + change;
    if (taken === 0) this.#taken.delete(source);
    else this.#taken.set(source, taken);
    this.#total += change;
  }
}

export type Limits = { readonly each: number; readonly all: number };
