import { isMap, LineCounter, parseDocument } from "yaml";
import type { Position } from "../../model/spec/service-spec.ts";
import type { MapTree } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { withLineFeeds } from "./line-breaks.ts";
import type { ProjectBudget } from "./project-budget.ts";
import { findSyntaxProblems } from "./syntax-problems.ts";
import { type ManifestFile, TreeBuilder } from "./tree-builder.ts";
import { findLimitViolation } from "./yaml-limits.ts";

export const maxFileLength = 2 ** 20;

/** Parses one YAML file into a tree, or reports why it cannot be parsed. */
export function readYaml(
  original: ManifestFile,
  options: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
    readonly budget: ProjectBudget;
  },
): MapTree | undefined {
  const { diagnostics } = options;
  // YAML also allows a bare carriage return as a line break, but the parser does not.
  const file = { ...original, text: withLineFeeds(original.text) };
  const start: Position = { file: file.name, line: 1, column: 1 };
  if (file.text.length > maxFileLength) {
    diagnostics.problem(start, "the file is larger than 1 MiB", "split it into several files");
    return undefined;
  }
  const violation = findLimitViolation(file);
  if (violation !== undefined) {
    diagnostics.problem(violation.position, violation.message, violation.hint);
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
  if (!isMap(document.contents) && file.text.includes("\0")) {
    diagnostics.problem(start, "the file contains a NUL byte", "save it as UTF-8 text");
    return undefined;
  }
  const problems = findSyntaxProblems(file, { document, lines });
  for (const { position, message, hint } of problems) diagnostics.problem(position, message, hint);
  if (problems.length > 0) return undefined;
  if (document.contents === null) {
    diagnostics.problem(start, "the file is empty", "add `services:` with at least one service");
    return undefined;
  }
  const tree = new TreeBuilder({ file, lines, ...options }).build(document.contents);
  if (tree.kind === "map") return tree;
  diagnostics.problem(
    tree.position,
    "a manifest must be a map with keys such as `services:`",
    "check that this is a Compose file",
  );
  return undefined;
}
