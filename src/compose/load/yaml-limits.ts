// Rejects oversized or deeply nested YAML before it is fully parsed.

import {
  CST,
  isAlias,
  isCollection,
  isPair,
  isScalar,
  Lexer,
  LineCounter,
  Parser,
  parseDocument,
  type SchemaOptions,
} from "yaml";
import { type ExpandedSize, ExpansionBudget } from "../../lib/expansion-budget.ts";
import type { ManifestProblem } from "../../model/spec/service-spec.ts";
import { tooLargeHint } from "./project-budget.ts";
import {
  type ManifestFile,
  maxDepth,
  maxValues,
  positionAt,
  tooDeep,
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

/** The parser searches the whole document for the anchor of each alias. */
const aliasCostInValues = 100;

/** Parses the YAML of another program into plain data. @throws if it is invalid or too large. */
export function parseBoundedYaml(text: string, options: SchemaOptions): unknown {
  const violation = findLimitViolation({ name: "", text });
  if (violation !== undefined) throw new Error(violation.message);
  // The parser's check for repeated keys takes quadratic time.
  const document = parseDocument(text, { ...options, uniqueKeys: false, logLevel: "error" });
  const [error] = document.errors;
  if (error !== undefined) throw error;
  const budget = new ExpansionBudget(
    { values: 2 * maxValues, length: 4 * 2 ** 20 },
    (limit) => new Error(`it exceeds ${limit} with its aliases expanded`),
  );
  budget.spend(measureNode(document.contents, new Map()));
  return document.toJS();
}

function measureNode(node: unknown, anchors: Map<string, ExpandedSize>): ExpandedSize {
  if (isAlias(node)) {
    const target = anchors.get(node.source);
    if (target === undefined) throw new Error("an alias has no complete anchor before it");
    return { values: target.values + aliasCostInValues, length: target.length };
  }
  if (!isScalar(node) && !isCollection(node)) return { values: 1, length: 0 };
  if (node.anchor) anchors.delete(node.anchor);
  const size = { values: 1, length: isScalar(node) ? (node.source?.length ?? 0) : 0 };
  const items: readonly unknown[] = isScalar(node) ? [] : node.items;
  for (const child of items.flatMap((item) => (isPair(item) ? [item.key, item.value] : [item]))) {
    const { values, length } = measureNode(child, anchors);
    size.values += values;
    size.length += length;
  }
  if (node.anchor) anchors.set(node.anchor, size);
  return size;
}
