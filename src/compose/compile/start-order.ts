// Topological sort with cycle detection, for the start order of services, containers and builds.

export type StartOrder =
  | { readonly kind: "ordered"; readonly items: readonly string[] }
  /** Each item depends on the next, and the last on the first. */
  | { readonly kind: "cycle"; readonly items: readonly string[] };

/** Keeps the order of `items`, except that each comes after its dependencies. */
export function sortByDependencies(
  items: readonly string[],
  dependenciesOf: (item: string) => readonly string[],
): StartOrder {
  const known = new Set(items);
  const ordered = new Set<string>();
  const path = new Set<string>();
  /** Returns a cycle that is reachable from the item, if any. */
  const visit = (item: string): readonly string[] | undefined => {
    if (ordered.has(item) || !known.has(item)) return undefined;
    if (path.has(item)) {
      const all = [...path];
      return all.slice(all.indexOf(item));
    }
    path.add(item);
    for (const each of dependenciesOf(item)) {
      const cycle = visit(each);
      if (cycle !== undefined) return cycle;
    }
    path.delete(item);
    ordered.add(item);
    return undefined;
  };
  for (const item of items) {
    const cycle = visit(item);
    if (cycle !== undefined) return { kind: "cycle", items: cycle };
  }
  return { kind: "ordered", items: [...ordered] };
}
