// The representation of large persistent maps. Use it through persistent-map.ts.

/** An edit copies one chunk and the list of chunks. This size balances both at 50,000 entries. */
export const chunkSize = 64;

/**
 * The chunks to which each key has been appended, in any copy of a map. Copies share it and only
 * add to it, so a lookup must check that its own chunk holds the key.
 */
type Directory<K> = { readonly chunksOf: Map<K, number | number[]>; appends: number };

/**
 * An insertion-ordered map, stored as a list of small maps. A copy shares these chunks with the
 * original, and clones one when it first writes to it.
 */
export class ChunkedMap<K, V> implements ReadonlyMap<K, V> {
  readonly chunks: Map<K, V>[];
  size: number;
  readonly #directory: Directory<K>;
  readonly #ownChunks = new Set<number>();

  /** The original must not be written to afterwards. */
  constructor(original?: ChunkedMap<K, V>) {
    this.chunks = original?.chunks.slice() ?? [];
    this.size = original?.size ?? 0;
    this.#directory = original ? original.#directory : { chunksOf: new Map(), appends: 0 };
  }

  static from<K, V>(entries: Iterable<readonly [K, V]>): ChunkedMap<K, V> {
    const map = new ChunkedMap<K, V>();
    for (const [key, value] of entries) map.set(key, value);
    return map;
  }

  /** Whether deleted keys take more space than present ones. */
  get isSparse(): boolean {
    return this.#directory.appends > 2 * this.size;
  }

  /** The position of the chunk that holds the key. */
  locate(key: K): number | undefined {
    const candidates = this.#directory.chunksOf.get(key);
    if (typeof candidates !== "number") return candidates?.find((at) => this.chunks[at]?.has(key));
    return this.chunks[candidates]?.has(key) ? candidates : undefined;
  }

  has(key: K): boolean {
    return this.locate(key) !== undefined;
  }

  get(key: K): V | undefined {
    const at = this.locate(key);
    return at === undefined ? undefined : this.chunks[at]?.get(key);
  }

  set(key: K, value: V): void {
    this.#writable(this.locate(key) ?? this.#append(key)).set(key, value);
  }

  delete(key: K): void {
    const at = this.locate(key);
    if (at === undefined) return;
    this.#writable(at).delete(key);
    this.size -= 1;
  }

  *entries(): MapIterator<[K, V]> {
    for (const chunk of this.chunks) yield* chunk;
  }

  *keys(): MapIterator<K> {
    for (const chunk of this.chunks) yield* chunk.keys();
  }

  *values(): MapIterator<V> {
    for (const chunk of this.chunks) yield* chunk.values();
  }

  [Symbol.iterator](): MapIterator<[K, V]> {
    return this.entries();
  }

  forEach(visit: (value: V, key: K, map: ReadonlyMap<K, V>) => void): void {
    for (const [key, value] of this) visit(value, key, this);
  }

  #append(key: K): number {
    const hasRoom = (this.chunks.at(-1)?.size ?? chunkSize) < chunkSize;
    const at = this.chunks.length - (hasRoom ? 1 : 0);
    const { chunksOf } = this.#directory;
    const known = chunksOf.get(key) ?? at;
    chunksOf.set(key, known === at ? at : [...new Set([at].concat(known))]);
    this.#directory.appends += 1;
    this.size += 1;
    return at;
  }

  #writable(at: number): Map<K, V> {
    const chunk = this.chunks[at];
    if (chunk !== undefined && this.#ownChunks.has(at)) return chunk;
    const clone = new Map(chunk);
    this.chunks[at] = clone;
    this.#ownChunks.add(at);
    return clone;
  }
}
