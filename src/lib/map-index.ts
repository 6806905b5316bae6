// Indexes over persistent maps. Each is a pure function of the map. It is memoized, and computed
// from the difference to the last version of the map that it saw.

import { diffMaps, editMap, lineageOf, type MapChange } from "./persistent-map.ts";

type Derived<K, V, T> = (map: ReadonlyMap<K, V>) => T;

/**
 * Defines a value that is derived from a map. `update` must not modify `previous`, and its result
 * must not depend on the versions through which the map went: those differ between nodes.
 */
export function deriveFromMap<K, V, T>(
  empty: T,
  update: (previous: T, changes: readonly MapChange<K, V>[], map: ReadonlyMap<K, V>) => T,
): Derived<K, V, T> {
  type Version = { readonly map: ReadonlyMap<K, V>; readonly value: T };
  const initial: Version = { map: new Map(), value: empty };
  const values = new WeakMap<object, T>();
  const latest = new WeakMap<object, Version>();
  return (map) => {
    const known = values.get(map);
    if (known !== undefined) return known;
    const lineage = lineageOf(map);
    const base = latest.get(lineage) ?? initial;
    const changes = diffMaps(base.map, map);
    const value = changes.length === 0 ? base.value : update(base.value, changes, map);
    values.set(map, value);
    latest.set(lineage, { map, value });
    return value;
  };
}

/**
 * Groups a map's values, which must be distinct objects. A group is sorted by `compare`, and keeps
 * its identity while its members do. The order of the groups is unspecified.
 */
export function groupIndex<V extends object, G>(
  keysOf: (value: V) => Iterable<G>,
  compare: (a: V, b: V) => number,
): Derived<unknown, V, ReadonlyMap<G, readonly V[]>> {
  return deriveFromMap<unknown, V, ReadonlyMap<G, readonly V[]>>(new Map(), (previous, changes) => {
    const changed = new Map<G, Set<V>>();
    const membersOf = (key: G) => {
      const members = changed.get(key) ?? new Set(previous.get(key));
      changed.set(key, members);
      return members;
    };
    for (const { before, after } of changes) {
      if (before) for (const key of keysOf(before)) membersOf(key).delete(before);
      if (after) for (const key of keysOf(after)) membersOf(key).add(after);
    }
    const groups = editMap(previous);
    for (const [key, members] of changed) {
      if (members.size === 0) groups.delete(key);
      else groups.set(key, [...members].sort(compare));
    }
    return groups.finish();
  });
}

/**
 * Selects a part of each value, and omits the entries for which that is undefined. The result keeps
 * its identity while the parts do. Its order is unspecified: `pickEntries` restores that of the map.
 */
export function selectIndex<K, V, T>(
  select: (value: V) => T | undefined,
): Derived<K, V, ReadonlyMap<K, T>> {
  return deriveFromMap<K, V, ReadonlyMap<K, T>>(new Map(), (previous, changes) => {
    const selected = editMap(previous);
    for (const { key, after } of changes) {
      const part = after === undefined ? undefined : select(after);
      if (part === undefined) selected.delete(key);
      else selected.set(key, part);
    }
    return selected.finish();
  });
}

/** Like {@link selectIndex}, for whole values. */
export function filterIndex<K, V>(test: (value: V) => boolean): Derived<K, V, ReadonlyMap<K, V>> {
  return selectIndex((value) => (test(value) ? value : undefined));
}

/**
 * Counts how many of a map's values refer to each key, or adds up their weights, which must be
 * integers. The order of the keys is unspecified.
 */
export function countIndex<V, G>(
  keysOf: (value: V) => Iterable<G>,
  weightOf: (value: V) => number = () => 1,
): Derived<unknown, V, ReadonlyMap<G, number>> {
  return deriveFromMap<unknown, V, ReadonlyMap<G, number>>(new Map(), (previous, changes) => {
    const deltas = new Map<G, number>();
    const count = (value: V | undefined, sign: number) => {
      if (value === undefined) return;
      const delta = sign * weightOf(value);
      for (const key of keysOf(value)) deltas.set(key, (deltas.get(key) ?? 0) + delta);
    };
    for (const { before, after } of changes) {
      count(before, -1);
      count(after, 1);
    }
    const counts = editMap(previous);
    for (const [key, delta] of deltas) {
      const total = (previous.get(key) ?? 0) + delta;
      if (total === 0) counts.delete(key);
      else counts.set(key, total);
    }
    return counts.finish();
  });
}
