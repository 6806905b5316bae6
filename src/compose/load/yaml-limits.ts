// Rejects oversized or deeply nested YAML before it is fully parsed.

import { CST, Lexer, LineCounter, Parser } from "yaml";
import type { ManifestProblem } from "../../model/spec/service-spec.ts";
import {
  type ManifestFile,
  maxDepth,
  maxValues,
  positionAt,
  tooDeep,
  tooLargeHint,
  tooManyValues,
} from "./tree-builder.ts";

/** A value has at most one token of each type, except for a second scalar as its key. */
function maxTokens(type: string): number {
  if (["", "space", "newline", "comment"].includes(type)) return Number.POSITIVE_INFINITY;
  return type.endsWith("scalar") ? 2 * maxValues : maxValues;
}

/**
 * Finds where a file is certain to exceed a limit, without parsing the rest. Building the document
 * takes about 500 times the memory of such a text. The tree builder applies the exact limits.
 */
export function findLimitViolation(file: ManifestFile): ManifestProblem | undefined {
  const lines = new LineCounter();
  lines.addNewLine(0);
  const parser = new Parser(lines.addNewLine);
  const problemHere = (message: string) => ({
    position: positionAt(file, lines, parser.offset),
    message,
    hint: tooLargeHint,
  });
  const counts = new Map<string, number>();
  let previous = "";
  for (const lexeme of new Lexer().lex(file.text)) {
    // The lexer announces the text of a scalar, which may look like any other token.
    const type = previous === CST.SCALAR ? "" : (CST.tokenType(lexeme) ?? "");
    previous = lexeme;
    const count = (counts.get(type) ?? 0) + 1;
    counts.set(type, count);
    if (count > maxTokens(type)) return problemHere(tooManyValues);
    for (const _ of parser.next(lexeme));
    if (parser.stack.length > 2 * maxDepth) return problemHere(tooDeep);
  }
  return undefined;
}
