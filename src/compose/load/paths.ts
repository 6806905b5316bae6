import { joinPosixPath, normalizeLocalPath } from "../../model/spec/storage/posix-paths.ts";
import type { SectionName, ValueType } from "../schema/key-schema.ts";
import type { MapEntry, Tree } from "../schema/tree.ts";
import { rebaseBuild } from "./build-tree.ts";
import { findKeySchema } from "./check-key.ts";

/**
 * Makes the paths in a manifest from another directory relative to the first manifest's, so that
 * later steps need not know which file each came from.
 */
export function rebasePaths(tree: Tree, type: ValueType, directory: string): Tree {
  if (directory === "") return tree;
  if (type.kind === "short" && type.section === "build") {
    return rebaseBuild(tree, (path) => joinPosixPath(directory, path));
  }
  if ("isPath" in type && type.isPath && tree.kind === "scalar" && tree.type === "text") {
    return { ...tree, text: joinPosixPath(directory, tree.text) };
  }
  if (tree.kind === "list" && (type.kind === "items" || type.kind === "texts")) {
    return { ...tree, items: tree.items.map((item) => rebasePaths(item, type, directory)) };
  }
  if ("section" in type && type.section === "mount") return rebaseMount(tree, directory);
  if (tree.kind !== "map" || !("section" in type) || type.section === undefined) return tree;
  const entries = new Map<string, MapEntry>();
  for (const [key, entry] of tree.entries) {
    const inner = typeInside(type, type.section, key);
    const value = inner === undefined ? entry.value : rebasePaths(entry.value, inner, directory);
    entries.set(key, { ...entry, value });
  }
  return { ...tree, entries };
}

/** Rebases a mount's source only if it is a path, not a volume name. */
function rebaseMount(tree: Tree, directory: string): Tree {
  const rebase = (path: string) => normalizeLocalPath(directory, path);
  if (tree.kind === "scalar") return { ...tree, text: tree.text.replace(/^\.[^:]*(?=:)/, rebase) };
  if (tree.kind !== "map") return tree;
  const [type, source] = [tree.entries.get("type")?.value, tree.entries.get("source")];
  if (type?.kind !== "scalar" || type.text !== "bind" || source?.value.kind !== "scalar")
    return tree;
  const value = { ...source.value, text: source.value.text.replace(/^[^/~].*/s, rebase) };
  return { ...tree, entries: new Map(tree.entries).set("source", { ...source, value }) };
}

function typeInside(type: ValueType, section: SectionName, key: string): ValueType | undefined {
  if (type.kind === "named") return { kind: "section", section };
  return findKeySchema(section, key)?.type;
}
