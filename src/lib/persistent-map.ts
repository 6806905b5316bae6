// Immutable maps that are cheap to edit and to compare. They keep insertion order, like `Map`,
// because snapshots and state digests depend on it. Values must not be `undefined`.

import { ChunkedMap, chunkSize } from "./chunked-map.ts";

/** Up to this size a map is a plain `Map`, which is copied whole. */
const maxPlainSize = 2 * chunkSize;

const lineages = new WeakMap<object, object>();

/** Returns a token that a map shares with the maps edited from it. */
export function lineageOf(map: ReadonlyMap<unknown, unknown>): object {
  const lineage = lineages.get(map) ?? {};
  lineages.set(map, lineage);
  return lineage;
}

/** Collects changes to a map, which itself stays as it is. */
export class MapDraft<K, V> {
  #base: ReadonlyMap<K, V>;
  #copy: Map<K, V> | ChunkedMap<K, V> | undefined;

  constructor(base: ReadonlyMap<K, V>) {
    this.#base = base;
  }

  get(key: K): V | undefined {
    return (this.#copy ?? this.#base).get(key);
  }

  has(key: K): boolean {
    return (this.#copy ?? this.#base).has(key);
  }

  set(key: K, value: V): this {
    if (this.get(key) !== value) this.#writable().set(key, value);
    return this;
  }

  delete(key: K): this {
    if (this.has(key)) this.#writable().delete(key);
    return this;
  }

  /** Returns the edited map, or the base if nothing was written. The draft stays usable. */
  finish(): ReadonlyMap<K, V> {
    if (this.#copy === undefined) return this.#base;
    const result = compact(this.#copy);
    // Unrelated maps start from the same empty constant.
    if (this.#base.size > 0) lineages.set(result, lineageOf(this.#base));
    this.#base = result;
    this.#copy = undefined;
    return result;
  }

  #writable(): Map<K, V> | ChunkedMap<K, V> {
    const base = this.#base;
    this.#copy ??= base instanceof ChunkedMap ? new ChunkedMap<K, V>(base) : new Map(base);
    return this.#copy;
  }
}

function compact<K, V>(map: Map<K, V> | ChunkedMap<K, V>): ReadonlyMap<K, V> {
  if (map instanceof Map) return map.size > maxPlainSize ? ChunkedMap.from(map) : map;
  return map.isSparse ? persistentMap(map) : map;
}

/** Like `new Map(entries)`, but already in the form that makes the first edit and diff cheap. */
export function persistentMap<K, V>(entries: Iterable<readonly [K, V]>): ReadonlyMap<K, V> {
  const map = ChunkedMap.from(entries);
  return map.size > maxPlainSize ? map : new Map(map);
}

export function editMap<K, V>(base: ReadonlyMap<K, V>): MapDraft<K, V> {
  return new MapDraft(base);
}

export function withEntry<K, V>(map: ReadonlyMap<K, V>, key: K, value: V): ReadonlyMap<K, V> {
  return editMap(map).set(key, value).finish();
}

export function withoutKey<K, V>(map: ReadonlyMap<K, V>, key: K): ReadonlyMap<K, V> {
  return editMap(map).delete(key).finish();
}

/** An added entry has no `before`, and a deleted one no `after`. */
export type MapChange<K, V> = {
  readonly key: K;
  readonly before: V | undefined;
  readonly after: V | undefined;
};

/**
 * Lists the entries whose values are not identical: added and changed ones in the order of `after`,
 * then deleted ones in the order of `before`. It skips the chunks that the maps share.
 */
export function diffMaps<K, V>(
  before: ReadonlyMap<K, V>,
  after: ReadonlyMap<K, V>,
): readonly MapChange<K, V>[] {
  const changes: MapChange<K, V>[] = [];
  if (before === after) return changes;
  let added = 0;
  for (const chunk of unsharedChunks(after, before)) {
    for (const [key, value] of chunk) {
      const old = before.get(key);
      if (old !== value) changes.push({ key, before: old, after: value });
      if (old === undefined) added += 1;
    }
  }
  if (before.size + added === after.size) return changes;
  for (const chunk of unsharedChunks(before, after)) {
    for (const [key, value] of chunk) {
      if (!after.has(key)) changes.push({ key, before: value, after: undefined });
    }
  }
  return changes;
}

function unsharedChunks<K, V>(
  map: ReadonlyMap<K, V>,
  other: ReadonlyMap<K, V>,
): readonly ReadonlyMap<K, V>[] {
  if (!(map instanceof ChunkedMap)) return [map];
  const shared = other instanceof ChunkedMap ? other.chunks : [];
  return map.chunks.filter((chunk, at) => chunk !== shared[at]);
}

/** Returns the entries with these keys in the map's order, without walking a large map. */
export function pickEntries<K, V>(map: ReadonlyMap<K, V>, keys: Iterable<K>): [K, V][] {
  const wanted = new Set(keys);
  if (wanted.size === 0) return [];
  const pick = (chunk: ReadonlyMap<K, V>) => {
    const picked: [K, V][] = [];
    for (const [key, value] of chunk) if (wanted.has(key)) picked.push([key, value]);
    return picked;
  };
  if (!(map instanceof ChunkedMap)) return pick(map);
  const positions = new Set(wanted.values().map((key) => map.locate(key)));
  return map.chunks.filter((_, at) => positions.has(at)).flatMap(pick);
}
