/** Shares values by key among their users, and drops each when its last user releases it. */
export class RefCountedMap<K, V> {
  readonly #entries = new Map<K, { readonly value: V; users: number }>();

  get(key: K): V | undefined {
    return this.#entries.get(key)?.value;
  }

  values(): Iterable<V> {
    return this.#entries.values().map(({ value }) => value);
  }

  acquire(key: K, create: () => V): V {
    const entry = this.#entries.get(key) ?? { value: create(), users: 0 };
    entry.users += 1;
    this.#entries.set(key, entry);
    return entry.value;
  }

  /** Returns the value if this was its last user. */
  release(key: K): V | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    entry.users -= 1;
    if (entry.users > 0) return undefined;
    this.#entries.delete(key);
    return entry.value;
  }
}
