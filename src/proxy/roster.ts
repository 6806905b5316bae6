/**
 * A set for what comes and goes with each request or connection; who adds keeps the place.
 *
 * A `Set` builds a new table every few changes, and an old one's tables are born old. Until the next
 * full collection they keep alive whatever was in them, which each small collection has to copy.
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

  /** Whether it was there. */
  remove(member: Member, place: number): boolean {
    if (this.#places[place] !== member) return false;
    this.#places[place] = undefined;
    this.#free[this.#freeCount] = place;
    this.#freeCount += 1;
    return true;
  }

  /** A copy, which stays as it is while they leave. */
  all(): readonly Member[] {
    return this.size === 0 ? [] : this.#places.filter((member) => member !== undefined);
  }

  /** All, `count` places at a time. Who leaves before its turn is left out. */
  *inParts(count: number): Generator<readonly Member[]> {
    for (let from = 0; from < this.#places.length; from += count) {
      const part = this.#places.slice(from, from + count).filter((member) => member !== undefined);
      if (part.length > 0) yield part;
    }
  }

  /** Up to `count` with their places; each call goes on where the last one has stopped. */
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
