// Sets of field paths, kept in their wire format `FieldsV1`.

import { isObject } from "../schema/json.ts";

/**
 * A trie of path elements: `f:NAME` for a field, `k:{KEYS}` for a list item, `v:VALUE` for an item
 * of a set. A node is a member if it has no children or has the key ".". The empty set is undefined.
 */
export type FieldSet = { readonly [element: string]: FieldSet } | undefined;

export type Branch = [element: string, set: FieldSet];

export function buildSet(isRootMember: boolean, branches: readonly Branch[]): FieldSet {
  const kept = branches.filter(([, set]) => set).sort(([a], [b]) => (a < b ? -1 : 1));
  if (kept.length === 0) return isRootMember ? {} : undefined;
  return Object.fromEntries(isRootMember ? [[".", {}], ...kept] : kept);
}

export function hasRoot(set: FieldSet): boolean {
  return set !== undefined && ("." in set || Object.keys(set).length === 0);
}

function elementsOf(set: FieldSet): string[] {
  return Object.keys(set ?? {}).filter((element) => element !== ".");
}

export function union(...sets: readonly FieldSet[]): FieldSet {
  const present = sets.filter((set) => set !== undefined);
  if (present.length < 2) return present[0];
  const branches = present.flatMap((set) =>
    elementsOf(set).map((element): Branch => [element, set[element]]),
  );
  const groups = [...Map.groupBy(branches, ([element]) => element)];
  return buildSet(
    present.some(hasRoot),
    groups.map(([element, group]) => [element, union(...group.map(([, set]) => set))]),
  );
}

export function difference(a: FieldSet, b: FieldSet): FieldSet {
  if (!a || !b) return a;
  return buildSet(
    hasRoot(a) && !hasRoot(b),
    elementsOf(a).map((element) => [element, difference(a[element], b[element])]),
  );
}

export function intersection(a: FieldSet, b: FieldSet): FieldSet {
  return b && difference(a, difference(a, b));
}

/** The members, as in `.spec.containers[name="web"].image`. */
export function* formatPaths(set: FieldSet, prefix = ""): Generator<string> {
  if (hasRoot(set)) yield prefix;
  for (const element of elementsOf(set))
    yield* formatPaths(set?.[element], prefix + formatElement(element));
}

function formatElement(element: string): string {
  const text = element.slice(2);
  if (element.startsWith("f:")) return `.${text}`;
  if (element.startsWith("v:")) return `[=${text}]`;
  return `[${text.slice(1, -1).replaceAll(/"(\w+)":/g, "$1=")}]`;
}

export function isFieldSet(value: unknown): value is FieldSet {
  return (
    isObject(value) &&
    Object.keys(value).every((key) => /^(\.$|[fkv]:)/.test(key) && isFieldSet(value[key]))
  );
}
