/**
 * A slab: an array with a free list, for objects that live for one request or connection. The
 * caller keeps the index that `add` returns.
 *
 * A `Set` reallocates its table every few changes, in the old generation if the set is long-lived.
 * Discarded tables keep their members alive until the next major GC, so every scavenge copies them.
 */
export class Roster<Member> {
  readonly #places: (Member | undefined)[] = [];
  readonly #free: number[] = [];
  #freeCount = 0;
  #turn = 0;

  get size(): number {
    return this.#places.length - this.#freeCount;
  }

  add(member: Member): number {
    if (this.#freeCount === 0) return this.#places.push(member) - 1;
    this.#freeCount -= 1;
    const place = this.#free[this.#freeCount] ?? 0;
    this.#places[place] = member;
    return place;
  }

  /** Returns whether the member was present. */
  remove(member: Member, place: number): boolean {
    if (this.#places[place] !== member) return false;
    this.#places[place] = undefined;
    this.#free[this.#freeCount] = place;
    this.#freeCount += 1;
    return true;
  }

  /** Returns a snapshot, which is safe to iterate while members are removed. */
  all(): readonly Member[] {
    return this.size === 0 ? [] : this.#places.filter((member) => member !== undefined);
  }

  /** Yields the members, `count` slots at a time. Skips those removed before their batch. */
  *inParts(count: number): Generator<readonly Member[]> {
    for (let from = 0; from < this.#places.length; from += count) {
      const part = this.#places.slice(from, from + count).filter((member) => member !== undefined);
      if (part.length > 0) yield part;
    }
  }

  /** Returns up to `count` members with their indexes, resuming where the previous call stopped. */
  inTurn(count: number): readonly (readonly [Member, number])[] {
    const found: [Member, number][] = [];
    while (found.length < Math.min(count, this.size)) {
      const place = this.#turn % this.#places.length;
      const member = this.#places[place];
      if (member !== undefined) found.push([member, place]);
      this.#turn = place + 1;
    }
    return found;
  }
}
