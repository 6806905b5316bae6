// The field sets of an object, and of the difference between two.

import { sameValue } from "../../../model/state/same-value.ts";
import { asList, asObject, getOwn, isObject, isZero } from "../schema/json.ts";
import { childShape, type List, type Shape } from "../schema/shape.ts";
import { type Branch, buildSet, type FieldSet } from "./field-set.ts";

/** The keys that a list item may omit. */
const keyDefaults: Readonly<Record<string, string>> = { protocol: "TCP", name: "" };

const opaque: Shape = { kind: "scalar", type: "json", isAtomic: true };

export function itemElement({ keys }: List, item: unknown): string {
  if (keys.length === 0) return `v:${JSON.stringify(item)}`;
  const entries = keys.toSorted().map((key) => [key, getOwn(item, key) ?? keyDefaults[key]]);
  return `k:${JSON.stringify(Object.fromEntries(entries))}`;
}

type Child = { readonly shape: Shape; readonly value: unknown };

/** The separately owned parts of a value, by path element. List items with one key count as one. */
function childrenOf(parent: Child | undefined): Map<string, Child> {
  const children = new Map<string, Child>();
  if (!parent || parent.shape.isAtomic) return children;
  const { shape, value } = parent;
  if (shape.kind === "list") {
    for (const [element, items] of Map.groupBy(asList(value), (item) => itemElement(shape, item)))
      children.set(
        element,
        items.length > 1 ? { shape: opaque, value: items } : { shape: shape.item, value: items[0] },
      );
  }
  for (const [key, child] of Object.entries(asObject(value)))
    children.set(`f:${key}`, { shape: childShape(shape, key) ?? opaque, value: child });
  return children;
}

/** The fields that an applied configuration claims: its leaves and its list items. */
export function appliedFields(shape: Shape, value: unknown, isItem = false): FieldSet {
  const isLeaf = shape.isAtomic || value === null || (isObject(value) && isZero(value));
  const children = [...childrenOf({ shape, value })];
  return buildSet(
    isLeaf || isItem,
    children.map(([element, child]) => [
      element,
      appliedFields(child.shape, child.value, shape.kind !== "struct"),
    ]),
  );
}

export type Changes = {
  /** Added or modified. */
  readonly written: FieldSet;
  readonly removed: FieldSet;
};

export function diffFields(shape: Shape, before: unknown, after: unknown): Changes {
  return diff({ shape, value: before }, { shape, value: after });
}

function diff(before: Child | undefined, after: Child | undefined): Changes {
  if (sameValue(before?.value, after?.value)) return { written: undefined, removed: undefined };
  const [old, current] = [childrenOf(before), childrenOf(after)];
  const written: Branch[] = [];
  const removed: Branch[] = [];
  for (const element of new Set([...old.keys(), ...current.keys()])) {
    const changes = diff(old.get(element) ?? impliedList(before, element), current.get(element));
    written.push([element, changes.written]);
    removed.push([element, changes.removed]);
  }
  const isWritten =
    after !== undefined && (before?.shape !== after.shape || old.size + current.size === 0);
  return { written: buildSet(isWritten, written), removed: buildSet(!after, removed) };
}

/** A required list exists as soon as its parent does, so adding the first item does not claim it. */
function impliedList(parent: Child | undefined, element: string): Child | undefined {
  const field =
    parent?.shape.kind === "struct" ? parent.shape.fields.get(element.slice(2)) : undefined;
  return field?.required && field.keys ? { shape: field.shape, value: null } : undefined;
}
