// Structural differences between two versions of plain data.

import { z } from "zod";
import { sameValue } from "../../model/state/index.ts";

/** Turns one value into another. A field whose patch is null is deleted. */
export type ValuePatch =
  | { readonly set: unknown }
  | { readonly fields: readonly (readonly [string, ValuePatch | null])[] }
  | { readonly items: readonly ItemSource[] };

/** The next items of the new array: a run of old items, or one old item with a patch. */
type ItemSource = { from: number; count: number } | { from: number; patch: ValuePatch };

const position = z.int().nonnegative();

/** Checks the form of a patch. The patched value needs its own validation. */
export const valuePatchSchema: z.ZodType<ValuePatch> = z.lazy(() =>
  z.union([
    z.strictObject({ set: z.unknown() }),
    z.object({ fields: z.array(z.tuple([z.string(), valuePatchSchema.nullable()])) }),
    z.object({
      items: z.array(
        z.union([
          z.object({ from: position, count: position }),
          z.object({ from: position, patch: valuePatchSchema }),
        ]),
      ),
    }),
  ]),
);

export function diffValues(before: unknown, after: unknown): ValuePatch {
  if (Array.isArray(before) && Array.isArray(after) && before.length > 0)
    return { items: diffItems(before, after) };
  if (!isPlainObject(before) || !isPlainObject(after)) return { set: after };
  const [old, now] = [fieldsOf(before), fieldsOf(after)];
  const fields = [...new Set([...old.keys(), ...now.keys()])]
    .filter((key) => !sameValue(old.get(key), now.get(key)))
    .map((key) => [key, now.has(key) ? diffValues(old.get(key), now.get(key)) : null] as const);
  return { fields };
}

/** `before` may lack parts that the patch refers to, since validation drops unknown fields. */
export function patchValue(before: unknown, patch: ValuePatch): unknown {
  if ("items" in patch) {
    const items: readonly unknown[] = Array.isArray(before) ? before : [];
    return patch.items.flatMap((source) =>
      "count" in source
        ? items.slice(source.from, source.from + source.count)
        : [patchValue(items[source.from], source.patch)],
    );
  }
  if (!("fields" in patch)) return patch.set;
  const fields = fieldsOf(isPlainObject(before) ? before : {});
  for (const [key, change] of patch.fields) {
    if (change === null) fields.delete(key);
    else fields.set(key, patchValue(fields.get(key), change));
  }
  return Object.fromEntries(fields);
}

/** An item without an equal is patched from the old item that follows the last one used. */
function diffItems(before: readonly unknown[], after: readonly unknown[]): readonly ItemSource[] {
  let positions: ReadonlyMap<string, number> | undefined;
  const search = (item: unknown) => {
    positions ??= new Map(before.map((each, at) => [JSON.stringify(each), at]));
    return positions.get(JSON.stringify(item));
  };
  const sources: ItemSource[] = [];
  let next = 0;
  for (const item of after) {
    const from = next < before.length && sameValue(before[next], item) ? next : search(item);
    const last = sources.at(-1);
    if (from === undefined) sources.push({ from: next, patch: diffValues(before[next], item) });
    else if (from === next && last !== undefined && "count" in last) last.count += 1;
    else sources.push({ from, count: 1 });
    next = (from ?? next) + 1;
  }
  return sources;
}

function fieldsOf(value: object): Map<string, unknown> {
  return new Map(Object.entries(value).filter(([, field]) => field !== undefined));
}

function isPlainObject(value: unknown): value is object {
  return value instanceof Object && Object.getPrototypeOf(value) === Object.prototype;
}
