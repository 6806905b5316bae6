import type { Json } from "../../model/spec/service-spec.ts";
import type { SectionName } from "../schema/key-rule.ts";
import { jsonOf, type MapTree } from "../schema/tree.ts";
import { keepsExtensions, ruleOf } from "./check-key.ts";

type Keys = Readonly<Record<string, Json>>;

/**
 * Collects the `x-` keys that Skein does not interpret. Those of a nested map, such as `deploy`,
 * are nested under its name.
 */
export function extensionsIn(tree: MapTree, section: SectionName): Record<string, Json> {
  const found: Record<string, Json> = {};
  for (const [key, { value }] of tree.entries) {
    const type = ruleOf(section, key)?.type;
    if (type === undefined) {
      if (key.startsWith("x-")) found[key] = jsonOf(value);
    } else if (type.kind === "section" && value.kind === "map" && keepsExtensions(type.section)) {
      const inner = extensionsIn(value, type.section);
      if (Object.keys(inner).length > 0) found[key] = inner;
    }
  }
  return found;
}

/** Merges extensions back into their original sections. */
export function withExtensions(keys: Keys, extensions: Keys): Keys {
  const together: Record<string, Json> = { ...keys };
  for (const [key, value] of Object.entries(extensions)) {
    const own = together[key];
    together[key] = isMap(own) && isMap(value) ? withExtensions(own, value) : value;
  }
  return together;
}

function isMap(value: Json | undefined): value is Keys {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
