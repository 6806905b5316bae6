import { LineCounter, parseDocument } from "yaml";
import type { Position } from "../../model/spec/service-spec.ts";
import type { MapTree } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { syntaxProblems } from "./syntax-problems.ts";
import { type ManifestFile, TooLarge, TreeBuilder } from "./tree-builder.ts";
import { findExcess } from "./yaml-limits.ts";

export const maxFileLength = 2 ** 20;

/** Parses one YAML file into a tree, or reports why it cannot be parsed. */
export function readYaml(
  saved: ManifestFile,
  options: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
  },
): MapTree | undefined {
  const { diagnostics } = options;
  // YAML also allows a bare carriage return as a line break, but the parser does not.
  const file = saved.text.includes("\n")
    ? saved
    : { ...saved, text: saved.text.replaceAll("\r", "\n") };
  const start: Position = { file: file.name, line: 1, column: 1 };
  if (file.text.length > maxFileLength) {
    diagnostics.problem(start, "the file is larger than 1 MiB");
    return undefined;
  }
  if (file.text.slice(0, 2).includes("\0")) {
    diagnostics.problem(start, "this looks like UTF-16", "save the file as UTF-8");
    return undefined;
  }
  const excess = findExcess(file);
  if (excess !== undefined) {
    diagnostics.problem(excess.position, excess.message);
    return undefined;
  }
  const lines = new LineCounter();
  const document = parseDocument(file.text, {
    lineCounter: lines,
    prettyErrors: false,
    // The tree builder finds duplicate keys, because the parser's check takes quadratic time.
    uniqueKeys: false,
    resolveKnownTags: false,
    logLevel: "error",
  });
  const problems = syntaxProblems(file, { document, lines });
  for (const { position, message, hint } of problems) diagnostics.problem(position, message, hint);
  if (problems.length > 0) return undefined;
  if (document.contents === null) {
    diagnostics.problem(start, "the file is empty", "it needs at least `services:`");
    return undefined;
  }
  try {
    const tree = new TreeBuilder({ file, lines, ...options }).build(document.contents);
    if (tree.kind === "map") return tree;
    diagnostics.problem(tree.position, "a manifest must be a map with keys such as `services:`");
  } catch (error) {
    if (!(error instanceof TooLarge)) throw error;
    diagnostics.problem(error.position, error.message);
  }
  return undefined;
}
