// Builds a manifest's tree from parsed YAML: resolves aliases and merge keys, interpolates
// variables and enforces size limits.

import {
  type Alias,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  type LineCounter,
  type Node,
  type Pair,
  type Scalar,
  type YAMLMap,
} from "yaml";
import type { Position } from "../../model/spec/service-spec.ts";
import {
  containsNul,
  excerpt,
  type MapEntry,
  type MapTree,
  type MergeTag,
  nullTree,
  type ScalarTree,
  type Tree,
} from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { describeMissingVariable, interpolate } from "./interpolate.ts";
import { ManifestTooLargeError, measureTree, type ProjectBudget } from "./project-budget.ts";
import { findUnicodeSpace } from "./unicode-space.ts";

export const maxDepth = 50;
/** Maximum number of values in a manifest, with aliases expanded. */
export const maxValues = 100_000;

export type ManifestFile = { readonly name: string; readonly text: string };

export function positionAt(file: ManifestFile, lines: LineCounter, offset: number): Position {
  const { line, col } = lines.linePos(offset);
  return { file: file.name, line: Math.max(line, 1), column: Math.max(col, 1) };
}

/** Turns the parser's nodes into a {@link Tree}. Each anchor is built once and then shared. */
export class TreeBuilder {
  readonly #file: ManifestFile;
  readonly #lines: LineCounter;
  readonly #environment: Readonly<Record<string, string>>;
  readonly #diagnostics: Diagnostics;
  /** The value of each anchor, or `undefined` while it is being built. */
  readonly #anchors = new Map<string, Tree | undefined>();
  readonly #budget: ProjectBudget;
  /** Counts the values copied by merge keys, which cost time even if they are shared. */
  #mergedValues = 0;

  constructor(options: {
    readonly file: ManifestFile;
    readonly lines: LineCounter;
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
    readonly budget: ProjectBudget;
  }) {
    this.#file = options.file;
    this.#lines = options.lines;
    this.#environment = options.environment;
    this.#diagnostics = options.diagnostics;
    this.#budget = options.budget;
  }

  build(contents: Node): Tree {
    return this.#build(contents, { depth: 0, fallback: this.#position(contents) });
  }

  #build(
    node: Node | null,
    context: { readonly depth: number; readonly fallback: Position },
  ): Tree {
    const position = node === null ? context.fallback : this.#position(node);
    if (context.depth > maxDepth) {
      throw new ManifestTooLargeError(position, tooDeep);
    }
    if (isAlias(node)) return this.#resolveAlias(node, position);
    const anchor = isScalar(node) || isMap(node) || isSeq(node) ? node.anchor : undefined;
    if (anchor !== undefined) this.#anchors.set(anchor, undefined);
    const plain = this.#buildValue(node, { ...context, position });
    const tag = node === null ? undefined : mergeTagOf(node);
    const tree = tag === undefined ? plain : { ...plain, tag };
    if (anchor !== undefined) this.#anchors.set(anchor, tree);
    return tree;
  }

  #buildValue(
    node: Node | null,
    context: { readonly depth: number; readonly fallback: Position; readonly position: Position },
  ): Tree {
    const { depth, fallback, position } = context;
    if (isMap(node)) return this.#buildMap(node, { depth, position });
    if (isSeq(node)) {
      const items = node.items.map((item) =>
        this.#build(asNode(item), { depth: depth + 1, fallback: position }),
      );
      return checkValueCount({ kind: "list", items, position });
    }
    return isScalar(node) ? this.#scalar(node, position, fallback) : nullTree(fallback);
  }

  #buildMap(
    node: YAMLMap,
    context: { readonly depth: number; readonly position: Position },
  ): MapTree {
    const entries = new Map<string, MapEntry>();
    const merged: { readonly tree: Tree; readonly keyPosition: Position }[] = [];
    for (const pair of node.items) {
      const keyNode = asNode(pair.key);
      const keyPosition = keyNode === null ? context.position : this.#position(keyNode);
      const value = this.#build(asNode(pair.value), {
        depth: context.depth + 1,
        fallback: keyPosition,
      });
      if (isMergeKey(pair)) {
        merged.push({ tree: value, keyPosition });
        continue;
      }
      const key = this.#key(keyNode, keyPosition);
      const first = entries.get(key);
      if (first !== undefined) {
        this.#diagnostics.problem(
          keyPosition,
          `duplicate key \`${key}\`, first defined on line ${first.keyPosition.line}`,
          "remove one of them",
        );
      }
      entries.set(key, { keyPosition, value });
    }
    for (const { tree, keyPosition } of merged) this.#merge(entries, tree, keyPosition);
    const map: MapTree = { kind: "map", entries, position: context.position };
    return checkValueCount(map);
  }

  /** Applies `<<`: adds the keys of one or more maps, unless they are already present. */
  #merge(entries: Map<string, MapEntry>, source: Tree, keyPosition: Position): void {
    const sources = source.kind === "list" ? source.items : [source];
    for (const tree of sources) {
      if (tree.kind !== "map") {
        this.#diagnostics.problem(
          keyPosition,
          "`<<` must be followed by a map or a list of maps",
          "write `<<: *NAME`, with the anchor of a map",
        );
        continue;
      }
      this.#mergedValues += tree.entries.size;
      if (this.#mergedValues > maxValues)
        throw new ManifestTooLargeError(keyPosition, tooManyValues);
      for (const [key, entry] of tree.entries) {
        if (!entries.has(key)) entries.set(key, entry);
      }
    }
  }

  #key(node: Node | null, position: Position): string {
    if (isScalar(node)) {
      const key = typeof node.value === "string" ? node.value : (node.source ?? "");
      this.#rejectNul(key, position);
      this.#rejectUnicodeSpace(node, position);
      return key;
    }
    this.#diagnostics.problem(position, "a key must be a string", "put it in quotes");
    return "";
  }

  #resolveAlias(alias: Alias, position: Position): Tree {
    const tree = this.#anchors.get(alias.source);
    if (tree !== undefined) {
      this.#budget.spend({ length: measureTree(tree).length }, position);
      return tree;
    }
    if (this.#anchors.has(alias.source)) {
      this.#diagnostics.problem(
        position,
        `the anchor \`&${alias.source}\` contains itself`,
        "remove this alias",
      );
    } else {
      // Do not quote the name: it may be a secret that happens to start with `*`.
      const message = "this alias has no preceding anchor";
      this.#diagnostics.problem(position, message, "quote a value that starts with `*`");
    }
    this.#diagnostics.markBroken(position);
    return nullTree(position);
  }

  #scalar(node: Scalar, position: Position, fallback: Position): ScalarTree {
    const { value } = node;
    if (
      node.tag === "!override" &&
      node.type === "PLAIN" &&
      /^(?:null|~)?$/i.test(node.source ?? "")
    ) {
      return nullTree(position);
    }
    if (typeof value === "string") {
      const text = this.#interpolate(node, value);
      this.#rejectNul(text, position);
      this.#rejectUnicodeSpace(node, position);
      return { kind: "scalar", type: "text", text, position };
    }
    if (value === null) return nullTree(node.source === "" ? fallback : position);
    const type = typeof value === "boolean" ? "boolean" : "number";
    return { kind: "scalar", type, text: node.source ?? String(value), position };
  }

  /** Rejects NUL in any string, since processes and engines would truncate or drop the value. */
  #rejectNul(text: string, position: Position): void {
    if (!text.includes("\0")) return;
    this.#diagnostics.problem(position, `\`${excerpt(text)}\` ${containsNul}`, "remove it");
    this.#diagnostics.markBroken(position);
  }

  /** Checks only plain scalars. In quoted and block scalars, the character may be intended. */
  #rejectUnicodeSpace({ type, source = "" }: Scalar, position: Position): void {
    const problem = type === "PLAIN" ? findUnicodeSpace(source) : undefined;
    if (problem === undefined) return;
    this.#diagnostics.problem(position, problem.message, problem.hint);
    this.#diagnostics.markBroken(position);
  }

  #interpolate(node: Scalar, value: string): string {
    const result = interpolate(value, this.#environment);
    if (result.kind === "failed") {
      this.#diagnostics.problem(
        this.#dollarPosition(node, result.dollar),
        result.message,
        result.hint,
      );
      this.#diagnostics.markBroken(this.#position(node));
      return value;
    }
    for (const { name, dollar } of result.missing) {
      // Locating each variable scans the file, which would take quadratic time without a limit.
      if (this.#diagnostics.isNoticeLimitReached) break;
      this.#diagnostics.notice(
        this.#dollarPosition(node, dollar),
        ...describeMissingVariable(name),
      );
    }
    const added = result.text.length - value.length;
    if (added > 0) this.#budget.spend({ length: added }, this.#position(node));
    return result.text;
  }

  /** Locates the n-th dollar sign of a value in the file, regardless of quoting and indentation. */
  #dollarPosition(node: Scalar, dollar: number): Position {
    const [start, end] = node.range ?? [0, 0];
    let offset = start - 1;
    for (let seen = 0; seen <= dollar; seen += 1) {
      offset = this.#file.text.indexOf("$", offset + 1);
      if (offset < 0 || offset >= end) return this.#position(node);
    }
    return positionAt(this.#file, this.#lines, offset);
  }

  #position(node: Node): Position {
    return positionAt(this.#file, this.#lines, node.range?.[0] ?? 0);
  }
}

export function checkValueCount<Value extends Tree>(tree: Value): Value {
  if (measureTree(tree).values <= maxValues) return tree;
  throw new ManifestTooLargeError(tree.position, tooManyValues);
}

export const tooDeep = `values are nested more than ${maxDepth} deep`;
export const tooManyValues = `this contains more than ${maxValues} values with its aliases expanded`;

function mergeTagOf(node: Node): MergeTag | undefined {
  const tag = isScalar(node) || isMap(node) || isSeq(node) ? node.tag : undefined;
  if (tag === "!reset") return "reset";
  return tag === "!override" ? "override" : undefined;
}

function isMergeKey(pair: Pair): boolean {
  return isScalar(pair.key) && pair.key.value === "<<" && pair.key.type === "PLAIN";
}

function asNode(value: unknown): Node | null {
  return isAlias(value) || isMap(value) || isSeq(value) || isScalar(value) ? value : null;
}
