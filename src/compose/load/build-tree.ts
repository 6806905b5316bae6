// Normalises the YAML tree of a `build` key for merging.

import { isLocalContext } from "../../model/spec/images/build-spec.ts";
import { type MapEntry, pairsOf, type Tree } from "../schema/tree.ts";

/** Expands `build: PATH` to its map form, so that another file can add to it. */
export function longBuild(tree: Tree): Tree {
  if (tree.kind !== "scalar" || tree.type === "null") return tree;
  const { position } = tree;
  return {
    kind: "map",
    position,
    entries: new Map([["context", { keyPosition: position, value: tree }]]),
  };
}

/** Rebases all paths of a `build`, including its implicit default context. */
export function rebaseBuild(tree: Tree, move: (path: string) => string): Tree {
  const build = longBuild(tree);
  if (build.kind !== "map") return tree;
  const moved = ({ value, keyPosition }: MapEntry): MapEntry => {
    const isPath = value.kind === "scalar" && value.type !== "null" && isLocalContext(value.text);
    return { keyPosition, value: isPath ? { ...value, text: move(value.text) || "." } : value };
  };
  const { position } = build;
  const here: Tree = { kind: "scalar", type: "text", text: ".", position, isImplied: true };
  const entries = new Map(build.entries);
  entries.set("context", moved(entries.get("context") ?? { keyPosition: position, value: here }));
  for (const key of ["additional_contexts", "ssh"]) {
    const entry = entries.get(key);
    const named = entry && pairsOf(entry.value);
    if (entry === undefined || named === undefined) continue;
    const inner = new Map([...named.entries].map(([name, each]) => [name, moved(each)]));
    entries.set(key, { ...entry, value: { ...named, entries: inner } });
  }
  return { ...build, entries };
}
