import type { Json } from "../../model/spec/service-spec.ts";
import type { SectionName } from "../schema/key-schema.ts";
import { type MapTree, treeToJson } from "../schema/tree.ts";
import { findKeySchema, keepsExtensions } from "./check-key.ts";

type Keys = Readonly<Record<string, Json>>;

/**
 * Collects the `x-` keys that Skein does not interpret. Those of a nested map, such as `deploy`,
 * are nested under its name.
 */
export function collectExtensions(tree: MapTree, section: SectionName): Record<string, Json> {
  const found: Record<string, Json> = {};
  for (const [key, { value }] of tree.entries) {
    const type = findKeySchema(section, key)?.type;
    if (type === undefined) {
      if (key.startsWith("x-")) found[key] = treeToJson(value);
    } else if (type.kind === "section" && value.kind === "map" && keepsExtensions(type.section)) {
      const inner = collectExtensions(value, type.section);
      if (Object.keys(inner).length > 0) found[key] = inner;
    }
  }
  return found;
}

/** Merges extensions back into their original sections. */
export function withExtensions(keys: Keys, extensions: Keys): Keys {
  const merged: Record<string, Json> = { ...keys };
  for (const [key, value] of Object.entries(extensions)) {
    const own = merged[key];
    merged[key] = isMap(own) && isMap(value) ? withExtensions(own, value) : value;
  }
  return merged;
}

function isMap(value: Json | undefined): value is Keys {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
