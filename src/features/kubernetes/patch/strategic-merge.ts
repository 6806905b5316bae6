// Strategic merge patch: a merge patch that merges lists by key, and has `$` directives.

import { asList, asObject, getOwn, isObject, type JsonObject, SizeBudget } from "../schema/json.ts";
import { childShape, type Field, joinPath, type Shape } from "../schema/shape.ts";
import { StatusError } from "../status.ts";

const orderPrefix = "$setElementOrder/";
const deletePrefix = "$deleteFromPrimitiveList/";

type Place = {
  readonly path: string;
  /** Limits the work for list items that one patch names several times. */
  readonly repeats: SizeBudget;
};

/** The result shares values with both arguments. */
export function applyStrategicPatch(shape: Shape, target: unknown, patch: unknown): unknown {
  return merge(shape, target, patch, { path: "", repeats: new SizeBudget() });
}

function merge(shape: Shape | undefined, target: unknown, patch: unknown, place: Place): unknown {
  if (!isObject(patch)) return patch;
  const { $patch: directive, $retainKeys: retained, ...changes } = patch;
  if (directive === "delete") return target === undefined ? null : {};
  if (directive !== undefined && directive !== "replace")
    throw invalid(place, '$patch must be "replace" or "delete"');
  const result = directive ? {} : { ...asObject(target) };
  if (retained !== undefined) retainKeys(result, changes, retained, place);
  const keys = Object.keys(changes).map((key) =>
    key.replace(orderPrefix, "").replace(deletePrefix, ""),
  );
  for (const key of new Set(keys)) {
    const field = shape?.kind === "struct" ? shape.fields.get(key) : undefined;
    const inner = { ...place, path: joinPath(place.path, key) };
    const current = field?.patch === "replace" ? undefined : getOwn(result, key);
    const change = getOwn(changes, key);
    if (change === null) delete result[key];
    else if (field?.shape.kind === "list" && Array.isArray(change ?? []))
      result[key] = patchList(field, asList(current), readListPatch(changes, key, inner), inner);
    else if (change !== undefined)
      result[key] = merge(childShape(shape, key), current, change, inner);
  }
  return result;
}

function retainKeys(
  result: JsonObject,
  changes: JsonObject,
  retained: unknown,
  place: Place,
): void {
  const kept = new Set(asList(retained));
  const isListed = (key: string) => kept.has(key) || changes[key] === null || key.startsWith("$");
  if (!Array.isArray(retained) || !Object.keys(changes).every(isListed))
    throw invalid(place, "$retainKeys must list every field that the patch sets");
  for (const key of Object.keys(result)) if (!kept.has(key)) delete result[key];
}

type ListPatch = Readonly<Record<"items" | "order" | "deleted", unknown[] | undefined>>;

function readListPatch(changes: JsonObject, key: string, place: Place): ListPatch {
  const [items, order, deleted] = ["", orderPrefix, deletePrefix].map((prefix) => {
    const value = changes[prefix + key];
    if (value === undefined || Array.isArray(value)) return value;
    throw invalid(place, `${prefix}${key} must be a list`);
  });
  return { items, order, deleted };
}

function patchList(
  { shape, mergeKey, patch: strategy }: Field,
  current: unknown[],
  patch: ListPatch,
  place: Place,
): unknown[] {
  const deleted = new Set(patch.deleted);
  if (shape.kind !== "list" || !strategy?.includes("merge"))
    return (patch.items ?? current).filter((item) => !deleted.has(item));
  const keyOf = (item: unknown) => (mergeKey ? getOwn(item, mergeKey) : item);
  const items: unknown[] = [];
  let isReplaced = current.length === 0;
  for (const item of patch.items ?? []) {
    const directive = getOwn(item, "$patch");
    if (directive === "replace") isReplaced = true;
    else if (directive !== "delete") items.push(item);
    else deleted.add(keyOf(item));
  }
  if (isReplaced) return items.map((item) => merge(shape.item, undefined, item, place));
  if ([...deleted, ...items.map(keyOf)].includes(undefined))
    throw invalid(place, `every item needs "${mergeKey}"`);
  // Several items may have one key, such as a TCP and a UDP port. The patch goes to the first.
  const groups = Map.groupBy(
    current.filter((item) => !deleted.has(keyOf(item))),
    keyOf,
  );
  const keptCount = groups.size;
  const patched = new Set<unknown>();
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? [];
    if (patched.has(keyOf(item))) place.repeats.charge(group[0]);
    patched.add(keyOf(item));
    group[0] = merge(shape.item, group[0], item, place);
    groups.set(keyOf(item), group);
  }
  const order = patch.order?.length ? new Set(patch.order.map(keyOf)) : patched;
  if (!patched.isSubsetOf(order))
    throw invalid(place, "$setElementOrder must list every item of the patch");
  // With an explicit order, a new item that takes the room of a deleted one follows the kept ones.
  const oldOrder = [...groups.keys()].slice(0, patch.order ? current.length : keptCount);
  return interleave(oldOrder, order).flatMap((key) => groups.get(key) ?? []);
}

/** Puts each key that `order` lacks before the first ordered key that it preceded. */
function interleave(oldOrder: readonly unknown[], order: ReadonlySet<unknown>): unknown[] {
  const positions = new Map(oldOrder.map((key, i) => [key, i]));
  const result: unknown[] = [];
  let next = 0;
  const keepUntil = (end: number) => {
    for (; next < end; next++) if (!order.has(oldOrder[next])) result.push(oldOrder[next]);
  };
  for (const key of order) {
    keepUntil(positions.get(key) ?? 0);
    result.push(key);
  }
  keepUntil(oldOrder.length);
  return result;
}

function invalid({ path }: Place, problem: string): StatusError {
  return new StatusError(
    "BadRequest",
    `invalid strategic merge patch${path && ` at ${path}`}: ${problem}`,
  );
}
