// Merges the YAML trees of Compose files.

import type { SectionName, ValueType } from "../schema/key-rule.ts";
import { keyTable } from "../schema/key-table.ts";
import {
  hostList,
  type ListTree,
  type MapEntry,
  type MapTree,
  namesAsMap,
  pairsOf,
  type Tree,
} from "../schema/tree.ts";
import { longBuild } from "./build-tree.ts";
import { itemIdentity } from "./item-identity.ts";
import { TooLarge } from "./tree-builder.ts";

const maxMergedValues = 1_000_000;

/** Limits the values that merging copies, so that a few small files cannot take minutes. */
export class MergeBudget {
  #left = maxMergedValues;

  spend(values: number, at: Tree): void {
    this.#left -= values;
    if (this.#left < 0) {
      throw new TooLarge(
        at.position,
        `merging the extended, included and overriding files produces more than ${maxMergedValues} values`,
      );
    }
  }
}

/**
 * Follows the Compose Specification: maps merge, lists append, and other values are replaced. A
 * list item replaces an earlier one with the same identity, such as a port or mount target. Honours
 * `!reset` and `!override`.
 */
export function mergeTrees(base: Tree, over: Tree, type: ValueType, budget: MergeBudget): Tree {
  if (over.tag === "override") return over;
  // An empty value changes nothing, except that it can unset a command or a variable.
  const isEmpty = over.kind === "scalar" && (over.type === "null" || over.isImplied);
  if (isEmpty && type.kind !== "command" && type.kind !== "any") return base;
  switch (type.kind) {
    case "section":
    case "short":
      if (type.section === "build") {
        return mergeMaps(longBuild(base), longBuild(over), (key) => ruleType("build", key), budget);
      }
      // The options of one log driver do not apply to another.
      if (type.section === "logging" && hasOtherDriver(base, over)) return over;
      return mergeMaps(base, over, (key) => ruleType(type.section, key), budget);
    case "named":
      return mergeMaps(base, over, () => ({ kind: "section", section: type.section }), budget);
    case "references": {
      const entry: ValueType = { kind: "section", section: type.section };
      const [before, after] = [base, over].map((tree) => namesAsMap(tree, type.section));
      return mergeMaps(before ?? base, after ?? over, () => entry, budget);
    }
    case "pairs":
      return mergeMaps(pairsOf(base) ?? base, pairsOf(over) ?? over, () => anything, budget);
    case "hosts":
      return append(hostList(base), hostList(over), type, budget);
    case "texts":
    case "items":
      return append(base, over, type, budget);
    case "any":
      return mergeAnything(base, over, budget);
    default:
      return over;
  }
}

/** Merges values of unknown type, such as extensions, by their structure. */
function mergeAnything(base: Tree, over: Tree, budget: MergeBudget): Tree {
  if (base.kind !== "list" || over.kind !== "list") {
    return mergeMaps(base, over, () => anything, budget);
  }
  budget.spend(base.items.length + over.items.length, over);
  return { ...over, items: [...base.items, ...over.items] };
}

function hasOtherDriver(base: Tree, over: Tree): boolean {
  const [before, after] = [base, over].map((tree) => {
    const driver = tree.kind === "map" ? tree.entries.get("driver")?.value : undefined;
    return driver?.kind === "scalar" ? driver.text : undefined;
  });
  return before !== undefined && after !== undefined && before !== after;
}

const anything: ValueType = { kind: "any" };

function ruleType(section: SectionName, key: string): ValueType {
  const rules = keyTable[section];
  return (Object.hasOwn(rules, key) ? rules[key]?.type : undefined) ?? anything;
}

function mergeMaps(
  base: Tree,
  over: Tree,
  typeOf: (key: string) => ValueType,
  budget: MergeBudget,
): Tree {
  if (base.kind !== "map" || over.kind !== "map") return over;
  budget.spend(base.entries.size + over.entries.size, over);
  const entries = new Map<string, MapEntry>(base.entries);
  for (const [key, entry] of over.entries) {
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

function append(base: Tree, over: Tree, type: ValueType, budget: MergeBudget): Tree {
  const before = listOf(base);
  const after = listOf(over);
  if (before === undefined || after === undefined) return over;
  budget.spend(before.items.length + after.items.length, over);
  const items = Map.groupBy(before.items, (item) => itemIdentity(item, type));
  for (const [identity, replacing] of Map.groupBy(after.items, (item) => itemIdentity(item, type)))
    items.set(identity, replacing);
  return { ...after, items: [...items.values()].flat() };
}

function listOf(tree: Tree): ListTree | undefined {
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
