// Merges the YAML trees of Compose files.

import type { SectionName, ValueType } from "../schema/key-schema.ts";
import {
  hostsAsList,
  type ListTree,
  type MapEntry,
  type MapTree,
  namesAsMap,
  pairsAsMap,
  type Tree,
} from "../schema/tree.ts";
import { expandBuild } from "./build-tree.ts";
import { findKeySchema } from "./check-key.ts";
import { itemIdentity } from "./item-identity.ts";
import type { ProjectBudget } from "./project-budget.ts";

/**
 * Follows the Compose Specification: maps merge, lists append, and other values are replaced. A
 * list item replaces an earlier one with the same identity, such as a port or mount target. Honours
 * `!reset` and `!override`.
 */
export function mergeTrees(
  base: Tree,
  override: Tree,
  type: ValueType,
  budget: ProjectBudget,
): Tree {
  if (override.tag === "override") return override;
  // An empty value changes nothing, except that it can unset a command or a variable.
  const isEmpty = override.kind === "scalar" && (override.type === "null" || override.isImplied);
  if (isEmpty && type.kind !== "command" && type.kind !== "any") return base;
  switch (type.kind) {
    case "section":
    case "short":
      if (type.section === "build") {
        return mergeMaps(
          expandBuild(base),
          expandBuild(override),
          (key) => keyType("build", key),
          budget,
        );
      }
      // The options of one log driver do not apply to another.
      if (type.section === "logging" && hasOtherDriver(base, override)) return override;
      return mergeMaps(base, override, (key) => keyType(type.section, key), budget);
    case "named":
      return mergeMaps(base, override, () => ({ kind: "section", section: type.section }), budget);
    case "references": {
      const entry: ValueType = { kind: "section", section: type.section };
      const [before, after] = [base, override].map((tree) => namesAsMap(tree, type.section));
      return mergeMaps(before ?? base, after ?? override, () => entry, budget);
    }
    case "pairs":
      return mergeMaps(
        pairsAsMap(base) ?? base,
        pairsAsMap(override) ?? override,
        () => anything,
        budget,
      );
    case "hosts":
      return append(hostsAsList(base), hostsAsList(override), type, budget);
    case "texts":
    case "items":
      return append(base, override, type, budget);
    case "any":
      return mergeAnything(base, override, budget);
    default:
      return override;
  }
}

/** Merges values of unknown type, such as extensions, by their structure. */
function mergeAnything(base: Tree, override: Tree, budget: ProjectBudget): Tree {
  if (base.kind !== "list" || override.kind !== "list") {
    return mergeMaps(base, override, () => anything, budget);
  }
  budget.spend({ values: base.items.length + override.items.length }, override.position);
  return { ...override, items: [...base.items, ...override.items] };
}

function hasOtherDriver(base: Tree, override: Tree): boolean {
  const [before, after] = [base, override].map((tree) => {
    const driver = tree.kind === "map" ? tree.entries.get("driver")?.value : undefined;
    return driver?.kind === "scalar" ? driver.text : undefined;
  });
  return before !== undefined && after !== undefined && before !== after;
}

const anything: ValueType = { kind: "any" };

function keyType(section: SectionName, key: string): ValueType {
  return findKeySchema(section, key)?.type ?? anything;
}

function mergeMaps(
  base: Tree,
  override: Tree,
  typeOf: (key: string) => ValueType,
  budget: ProjectBudget,
): Tree {
  if (base.kind !== "map" || override.kind !== "map") return override;
  budget.spend({ values: base.entries.size + override.entries.size }, override.position);
  const entries = new Map<string, MapEntry>(base.entries);
  for (const [key, entry] of override.entries) {
    const before = base.entries.get(key);
    if (entry.value.tag === "reset") {
      entries.delete(key);
      continue;
    }
    const value =
      before === undefined || before.value.tag === "reset"
        ? entry.value
        : mergeTrees(before.value, entry.value, typeOf(key), budget);
    entries.set(key, { keyPosition: entry.keyPosition, value });
  }
  return { kind: "map", entries, position: base.position } satisfies MapTree;
}

function append(base: Tree, override: Tree, type: ValueType, budget: ProjectBudget): Tree {
  const before = asList(base);
  const after = asList(override);
  if (before === undefined || after === undefined) return override;
  budget.spend({ values: before.items.length + after.items.length }, override.position);
  const items = Map.groupBy(before.items, (item) => itemIdentity(item, type));
  for (const [identity, replacing] of Map.groupBy(after.items, (item) => itemIdentity(item, type)))
    items.set(identity, replacing);
  return { ...after, items: [...items.values()].flat() };
}

function asList(tree: Tree): ListTree | undefined {
  if (tree.kind === "list") return tree;
  if (tree.kind === "map") return undefined;
  return { kind: "list", items: [tree], position: tree.position };
}

/**
 * Removes the `!reset` values that had nothing to reset. Subtrees shared by aliases are visited
 * once.
 */
export function withoutResets<Kind extends Tree>(tree: Kind, seen = new Map<Tree, Tree>()): Kind {
  const known = seen.get(tree);
  if (known !== undefined) return known as Kind;
  const result = withoutResetsIn(tree, seen);
  seen.set(tree, result);
  return result as Kind;
}

function withoutResetsIn(tree: Tree, seen: Map<Tree, Tree>): Tree {
  if (tree.kind === "scalar") return tree;
  let isChanged = false;
  const visit = (child: Tree): Tree | undefined => {
    const kept = child.tag === "reset" ? undefined : withoutResets(child, seen);
    isChanged ||= kept !== child;
    return kept;
  };
  if (tree.kind === "list") {
    const items = tree.items.flatMap((item) => visit(item) ?? []);
    return isChanged ? { ...tree, items } : tree;
  }
  const entries = new Map<string, MapEntry>();
  for (const [key, entry] of tree.entries) {
    const value = visit(entry.value);
    if (value !== undefined) entries.set(key, { ...entry, value });
  }
  return isChanged ? { ...tree, entries } : tree;
}
