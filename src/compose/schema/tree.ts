import type { Json, Position } from "../../model/spec/service-spec.ts";
import type { SectionName } from "./key-schema.ts";

/**
 * A parsed YAML value with its source position. Aliases and merge keys are resolved, and variables
 * are interpolated.
 */
export type Tree = (ScalarTree | ListTree | MapTree) & { readonly tag?: MergeTag };

/**
 * The merge tags of the Compose Specification: `!reset` removes a key of an earlier file, and
 * `!override` replaces its value instead of merging.
 */
export type MergeTag = "reset" | "override";

export type ScalarTree = {
  readonly kind: "scalar";
  /** The YAML type. A quoted `"3"` is text. */
  readonly type: "text" | "number" | "boolean" | "null";
  /** As written (`1.10` stays `1.10`), with variables replaced; empty for null. */
  readonly text: string;
  /** An implicit default, which does not override an explicit value when merging. */
  readonly isImplied?: true;
  readonly position: Position;
};

export type ListTree = {
  readonly kind: "list";
  readonly items: readonly Tree[];
  readonly position: Position;
};

export type MapTree = {
  readonly kind: "map";
  readonly entries: ReadonlyMap<string, MapEntry>;
  readonly position: Position;
};

export type MapEntry = { readonly keyPosition: Position; readonly value: Tree };

/** Describes a value for the end of "must be …, not …". */
export function describeTree(tree: Tree): string {
  if (tree.kind !== "scalar") return tree.kind === "list" ? "a list" : "a map";
  switch (tree.type) {
    case "null":
      return "empty";
    case "boolean":
      return tree.text;
    case "number":
      return `the number ${tree.text}`;
    case "text":
      return tree.text === "" ? "an empty string" : `the string "${excerpt(tree.text)}"`;
  }
}

/** The message fragment for a string that contains NUL. */
export const containsNul = "contains a NUL byte, which cannot be passed to a process";

/** Formats a value for a message: one line of at most 60 characters, with NUL escaped. */
export function excerpt(text: string): string {
  const line = text.replace(/\s+/g, " ").replaceAll("\0", "\\0");
  return line.length > 60 ? `${line.slice(0, 59)}…` : line;
}

/** Keeps only the key at the start of a source line, since the rest may be a password. */
export function redactLineValue(line: string): string {
  const [, start = ""] = /^((?:- *)?(?:[\w.-]{1,60} ?[:=])?)/.exec(line.trim()) ?? [];
  return start === "" ? "…" : `${start.trimEnd()} …`;
}

/** Like `describeTree`, but does not quote the value. */
export function describeKind(tree: Tree): string {
  if (tree.kind !== "scalar" || tree.text === "") return describeTree(tree);
  return tree.type === "text" ? "a string" : `a ${tree.type}`;
}

/** Converts `- KEY=value` items to a map. Undefined if an item is not a string. */
export function pairsAsMap(tree: Tree): MapTree | undefined {
  if (tree.kind === "map") return tree;
  if (tree.kind === "scalar") return undefined;
  const entries = new Map<string, MapEntry>();
  for (const item of tree.items) {
    if (item.kind !== "scalar" || item.type === "null") return undefined;
    const { position } = item;
    const equals = item.text.indexOf("=");
    const key = equals < 0 ? item.text : item.text.slice(0, equals);
    const value: ScalarTree =
      equals < 0
        ? nullTree(position)
        : { kind: "scalar", type: "text", text: item.text.slice(equals + 1), position };
    entries.set(key, { keyPosition: position, value });
  }
  return { kind: "map", entries, position: tree.position };
}

/** Converts `- NAME` items to a map. In `depends_on`, each gets the default condition. */
export function namesAsMap(tree: Tree, section: SectionName): Tree {
  if (tree.kind !== "list") return tree;
  const entries = new Map<string, MapEntry>();
  for (const item of tree.items) {
    if (item.kind !== "scalar" || item.type === "null") return tree;
    const { position } = item;
    const scalarEntry = (type: ScalarTree["type"], text: string): MapEntry => ({
      keyPosition: position,
      value: { kind: "scalar", type, text, position },
    });
    // When merged over another file, this resets the condition, but not `restart`.
    const each = new Map<string, MapEntry>(
      section === "depends_on"
        ? [
            ["condition", scalarEntry("text", "service_started")],
            ["required", scalarEntry("boolean", "true")],
          ]
        : [],
    );
    entries.set(item.text, {
      keyPosition: position,
      value: { kind: "map", entries: each, position },
    });
  }
  return { kind: "map", entries, position: tree.position };
}

/** Converts `{host: address}` to a list of `HOST=ADDRESS`. A host may have several addresses. */
export function hostsAsList(tree: Tree): Tree {
  if (tree.kind !== "map") return tree;
  const items = [...tree.entries].flatMap(([host, { value }]) =>
    (value.kind === "list" ? value.items : [value]).map(
      (address): Tree =>
        address.kind === "scalar"
          ? {
              kind: "scalar",
              type: "text",
              text: `${host}=${address.text}`,
              position: address.position,
            }
          : address,
    ),
  );
  return { kind: "list", items, position: tree.position };
}

/** Converts a tree to JSON, dropping the positions. */
export function treeToJson(tree: Tree): Json {
  if (tree.kind === "list") return tree.items.map(treeToJson);
  if (tree.kind === "map") {
    return Object.fromEntries(
      [...tree.entries].map(([key, { value }]) => [key, treeToJson(value)]),
    );
  }
  switch (tree.type) {
    case "null":
      return null;
    case "boolean":
      return tree.text.toLowerCase() === "true";
    case "number": {
      const value = Number(tree.text);
      const isExact = Number.isInteger(value)
        ? Number.isSafeInteger(value)
        : Number.isFinite(value);
      return isExact ? value : tree.text;
    }
    case "text":
      return tree.text;
  }
}

/** The inverse of {@link treeToJson}, for a generated value. All its parts get one position. */
export function jsonToTree(value: Json, position: Position): Tree {
  if (value === null) return nullTree(position);
  if (typeof value === "string") return { kind: "scalar", type: "text", text: value, position };
  if (typeof value !== "object") {
    const type = typeof value === "number" ? "number" : "boolean";
    return { kind: "scalar", type, text: `${value}`, position };
  }
  if (Array.isArray(value))
    return { kind: "list", items: value.map((item) => jsonToTree(item, position)), position };
  const entries = Object.entries(value).map(
    ([key, inner]) => [key, { keyPosition: position, value: jsonToTree(inner, position) }] as const,
  );
  return { kind: "map", entries: new Map(entries), position };
}

export function nullTree(position: Position): ScalarTree {
  return { kind: "scalar", type: "null", text: "", position };
}
