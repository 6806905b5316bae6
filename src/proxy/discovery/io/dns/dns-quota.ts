/** Limits concurrent DNS queries or connections, per source and in total. */
export class DnsQuota {
  readonly #limits: DnsQuotaLimits;
  readonly #taken = new Map<string, number>();
  #total = 0;

  constructor(limits: DnsQuotaLimits) {
    this.#limits = limits;
  }

  /** Acquires a permit. Returns undefined at the limit. */
  take(source: string): Disposable | undefined {
    const { perSource, total } = this.#limits;
    if (this.#total >= total || (this.#taken.get(source) ?? 0) >= perSource) return undefined;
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

export type DnsQuotaLimits = { readonly perSource: number; readonly total: number };
