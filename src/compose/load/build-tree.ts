// Normalises the YAML tree of a `build` key for merging.

import { isLocalContext } from "../../model/spec/images/build-spec.ts";
import { type MapEntry, pairsAsMap, type Tree } from "../schema/tree.ts";

/** Expands `build: PATH` to its map form, so that another file can add to it. */
export function expandBuild(tree: Tree): Tree {
  if (tree.kind !== "scalar" || tree.type === "null") return tree;
  const { position } = tree;
  return {
    kind: "map",
    position,
    entries: new Map([["context", { keyPosition: position, value: tree }]]),
  };
}

/** Rebases all paths of a `build`, including its implicit default context. */
export function rebaseBuild(tree: Tree, rebase: (path: string) => string): Tree {
  const build = expandBuild(tree);
  if (build.kind !== "map") return tree;
  const rebaseEntry = ({ value, keyPosition }: MapEntry): MapEntry => {
    const isPath = value.kind === "scalar" && value.type !== "null" && isLocalContext(value.text);
    return { keyPosition, value: isPath ? { ...value, text: rebase(value.text) || "." } : value };
  };
  const { position } = build;
  const defaultContext: Tree = {
    kind: "scalar",
    type: "text",
    text: ".",
    position,
    isImplied: true,
  };
  const entries = new Map(build.entries);
  entries.set(
    "context",
    rebaseEntry(entries.get("context") ?? { keyPosition: position, value: defaultContext }),
  );
  for (const key of ["additional_contexts", "ssh"]) {
    const entry = entries.get(key);
    const named = entry && pairsAsMap(entry.value);
    if (entry === undefined || named === undefined) continue;
    const inner = new Map([...named.entries].map(([name, each]) => [name, rebaseEntry(each)]));
    entries.set(key, { ...entry, value: { ...named, entries: inner } });
  }
  return { ...build, entries };
}
