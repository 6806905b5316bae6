/**
 * A slab: an array with a free list, for objects that live for one request or connection. The
 * caller keeps the index that `add` returns.
 *
 * A `Set` reallocates its table every few changes, in the old generation if the set is long-lived.
 * Discarded tables keep their members alive until the next major GC, so every scavenge copies them.
 */
export class Slab<Member> {
  readonly #slots: (Member | undefined)[] = [];
  readonly #free: number[] = [];
  #freeCount = 0;
  #cursor = 0;

  get size(): number {
    return this.#slots.length - this.#freeCount;
  }

  add(member: Member): number {
    if (this.#freeCount === 0) return this.#slots.push(member) - 1;
    this.#freeCount -= 1;
    const index = this.#free[this.#freeCount] ?? 0;
    this.#slots[index] = member;
    return index;
  }

  /** Returns whether the member was present. */
  remove(member: Member, index: number): boolean {
    if (this.#slots[index] !== member) return false;
    this.#slots[index] = undefined;
    this.#free[this.#freeCount] = index;
    this.#freeCount += 1;
    return true;
  }

  /** Returns a snapshot, which is safe to iterate while members are removed. */
  all(): readonly Member[] {
    return this.size === 0 ? [] : this.#slots.filter((member) => member !== undefined);
  }

  /** Yields the members, `count` slots at a time. Skips those removed before their batch. */
  *batches(count: number): Generator<readonly Member[]> {
    for (let from = 0; from < this.#slots.length; from += count) {
      const batch = this.#slots.slice(from, from + count).filter((member) => member !== undefined);
      if (batch.length > 0) yield batch;
    }
  }

  /** Returns up to `count` members with their indexes, resuming where the previous call stopped. */
  nextBatch(count: number): readonly (readonly [Member, number])[] {
    const found: [Member, number][] = [];
    while (found.length < Math.min(count, this.size)) {
      const index = this.#cursor % this.#slots.length;
      const member = this.#slots[index];
      if (member !== undefined) found.push([member, index]);
      this.#cursor = index + 1;
    }
    return found;
  }
}
