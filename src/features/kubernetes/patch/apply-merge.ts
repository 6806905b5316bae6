// How server-side apply changes an object. Results share values with the arguments.

import { asList, asObject, getOwn, isZero, type JsonObject } from "../schema/json.ts";
import { childShape, joinPath, type List, type Shape } from "../schema/shape.ts";
import { StatusError } from "../status.ts";
import { type FieldSet, hasRoot } from "./field-set.ts";
import { itemElement } from "./object-fields.ts";

/** Lays a configuration over the live value. */
export function mergeApplied(
  shape: Shape | undefined,
  live: unknown,
  applied: unknown,
  path = "",
): unknown {
  if (!shape || shape.isAtomic || (isZero(applied) && isZero(live))) return applied;
  if (shape.kind === "list") return mergeItems(shape, asList(live), asList(applied), path);
  const result = { ...asObject(live) };
  for (const [key, value] of Object.entries(asObject(applied)))
    result[key] = mergeApplied(
      childShape(shape, key),
      getOwn(live, key),
      value,
      joinPath(path, key),
    );
  return result;
}

/** Applied items take the order of the configuration, and the others stay between them. */
function mergeItems(shape: List, live: unknown[], applied: unknown[], path: string): unknown[] {
  const existing = Map.groupBy(live, (item) => itemElement(shape, item));
  const positions = new Map<string, number>();
  const merged = applied.map((item, i) => {
    const element = itemElement(shape, item);
    if (positions.has(element))
      throw new StatusError(
        "BadRequest",
        `${path} has two items with the key ${element.slice(2)}: remove one`,
      );
    positions.set(element, i);
    const matches = existing.get(element);
    return mergeApplied(
      shape.item,
      matches?.length === 1 ? matches[0] : undefined,
      item,
      `${path}[${i}]`,
    );
  });
  const shared = [...positions].filter(([element]) => existing.has(element)).reverse();
  const result: unknown[] = [];
  let next = 0;
  for (const item of live) {
    const position = positions.get(itemElement(shape, item));
    if (position === undefined) result.push(item);
    else if (position === shared.at(-1)?.[1]) {
      shared.pop();
      while (next <= position) result.push(merged[next++]);
    }
  }
  return result.concat(merged.slice(next));
}

/** Removes what the manager applied last time and no manager owns now. An emptied value is null. */
export function prune(
  shape: Shape | undefined,
  value: unknown,
  last: FieldSet,
  owned: FieldSet,
): unknown {
  if (!shape || shape.isAtomic || !last || isZero(value)) return value;
  if (shape.kind === "list") {
    return asList(value).flatMap((item) => {
      const element = itemElement(shape, item);
      // Owning a field of an item does not keep the item.
      if (hasRoot(last[element]) && !hasRoot(owned?.[element])) return [];
      return [prune(shape.item, item, last[element], owned?.[element])];
    });
  }
  const result: JsonObject = {};
  for (const [key, child] of Object.entries(asObject(value))) {
    const element = `f:${key}`;
    if (!last[element] || owned?.[element])
      result[key] = prune(childShape(shape, key), child, last[element], owned?.[element]);
  }
  return isZero(result) ? null : result;
}
