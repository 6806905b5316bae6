// Typed, validating access to one YAML map of a manifest.

import { assert } from "../../lib/index.ts";
import { parseBytes } from "../../lib/units.ts";
import {
  readBoolean,
  readCpuMillis,
  readDuration,
  readInteger,
  readNumber,
} from "../../model/spec/scalars.ts";
import type { Json, Position } from "../../model/spec/service-spec.ts";
import {
  describeType,
  isUnsupportedChoice,
  type KeySchema,
  type SectionName,
  type ValueType,
} from "../schema/key-schema.ts";
import { extensionName } from "../schema/key-table.ts";
import {
  describeKind,
  describeTree,
  excerpt,
  hostsAsList,
  type MapEntry,
  type MapTree,
  namesAsMap,
  pairsAsMap,
  type ScalarTree,
  type Tree,
} from "../schema/tree.ts";
import { meansUnset } from "../schema/unset-values.ts";
import { checkKey, findKeySchema, hintForValue } from "./check-key.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { collectExtensions } from "./extensions.ts";

/** A string with its source position. */
export type PositionedText = { readonly text: string; readonly position: Position };

export type SectionOptions = {
  readonly section: SectionName;
  /** The location in messages, such as `` in `deploy` ``. */
  readonly where: string;
  /** The prefix of keys in messages, such as `deploy.`. */
  readonly prefix: string;
  readonly diagnostics: Diagnostics;
};

/** Opens a map as a section of the key table and reports the keys that do not belong there. */
export function openSection(tree: Tree, options: SectionOptions): Section | undefined {
  if (tree.kind === "map") return new Section(tree, options);
  options.diagnostics.problem(
    tree.position,
    `the value ${options.where} must be a map, not ${describeKind(tree)}`,
    "write `key: value` lines",
  );
  return undefined;
}

/**
 * Reads a map according to the key table. Each reader returns `undefined` for an absent or invalid
 * key, and reports an invalid one.
 */
export class Section {
  readonly position: Position;
  readonly diagnostics: Diagnostics;
  readonly #tree: MapTree;
  readonly #options: SectionOptions;

  constructor(tree: MapTree, options: SectionOptions) {
    this.#tree = tree;
    this.#options = options;
    this.diagnostics = options.diagnostics;
    this.position = tree.position;
    for (const [key, entry] of tree.entries) checkKey(key, entry, options);
  }

  /** All entries, including ignored keys. */
  get entries(): MapTree["entries"] {
    return this.#tree.entries;
  }

  /** Returns a copy of the section with different entries. */
  withEntries(entries: MapTree["entries"]): Section {
    return new Section({ ...this.#tree, entries }, this.#options);
  }

  has(key: string): boolean {
    return this.tree(key) !== undefined;
  }

  /** Returns the raw value of a supported key. */
  tree(key: string): Tree | undefined {
    this.#schema(key);
    return this.#entry(key)?.value;
  }

  /** Returns the position of a key's value, or of the section if the key is absent. */
  positionOf(key: string): Position {
    return this.#entry(key)?.value.position ?? this.position;
  }

  /** Reports an invalid value as "KEY must be `mustBe`, not ACTUAL". */
  reject(key: string, mustBe: string, hint?: string): void {
    const tree = this.#entry(key)?.value;
    const actual = tree === undefined ? "absent" : this.#describe(key, tree);
    this.#options.diagnostics.problem(
      this.positionOf(key),
      `\`${this.#options.prefix}${key}\` must be ${mustBe}, not ${actual}`,
      hint,
    );
  }

  /** Describes only the kind of a value that may contain a password. */
  #describe(key: string, tree: Tree): string {
    const { kind } = this.#schema(key).type;
    const isSensitive = kind === "pairs" || kind === "command";
    return isSensitive ? describeKind(tree) : describeTree(tree);
  }

  /** Reads a non-empty string. Numbers count as strings. */
  text(key: string): string | undefined {
    return this.#read(key, "text", (_type, tree) =>
      tree.type === "boolean" || tree.text === "" ? undefined : tree.text,
    );
  }

  boolean(key: string): boolean | undefined {
    return this.#read(key, "boolean", (_type, { text }) => readBoolean(text));
  }

  integer(key: string): number | undefined {
    return this.#read(key, "integer", (type, { text }) => readInteger(text, type));
  }

  number(key: string): number | undefined {
    return this.#read(key, "number", (type, { text }) => readNumber(text, type));
  }

  cpuMillis(key: string): number | undefined {
    return this.#read(key, "cpus", (_type, { text }) => readCpuMillis(text));
  }

  bytes(key: string): number | undefined {
    return this.#read(key, "bytes", (type, { text }) => atLeast(parseBytes(text), type.minimum));
  }

  durationMs(key: string): number | undefined {
    return this.#read(key, "duration", (type, { text }) =>
      atLeast(readDuration(text), type.minimumMs),
    );
  }

  /** Reads one of the values that the key table allows. */
  choice<const Word extends string>(key: string, values: readonly Word[]): Word | undefined {
    return this.#read(key, "choice", ({ aliases = {} }, { text, position }) => {
      const canonical = Object.hasOwn(aliases, text) ? aliases[text] : undefined;
      if (canonical !== undefined) {
        const { prefix } = this.#options;
        const message = `\`${prefix}${key}: ${text}\` is read as \`${canonical}\``;
        this.diagnostics.remark(position, message, `write \`${canonical}\``);
      }
      return values.find((word) => word === (canonical ?? text));
    });
  }

  /** Reads a list of strings with their positions. A single string counts as a list. */
  texts(key: string): readonly PositionedText[] {
    return this.#selectTexts(key, this.#listItems(key));
  }

  /** Reads a map of strings, or a list of `KEY=value`. Null becomes `undefined`. */
  pairs(key: string): ReadonlyMap<string, { readonly position: Position; readonly text?: string }> {
    const pairs = new Map<string, { readonly position: Position; readonly text?: string }>();
    const tree = this.tree(key);
    if (tree === undefined || isNull(tree)) return pairs;
    const map = pairsAsMap(tree);
    if (map === undefined) this.#reportInvalidPairs(key, tree);
    for (const [name, { value, keyPosition }] of map?.entries ?? []) {
      if (value.kind !== "scalar") {
        this.#reportInvalidItem(`${key}.${name}`, value);
      } else {
        pairs.set(name, {
          position: keyPosition,
          ...(value.type !== "null" && { text: value.text }),
        });
      }
    }
    return pairs;
  }

  /** Opens a nested section. */
  child(key: string): Section | undefined {
    const type = this.#typeOf(key, "section");
    const tree = this.tree(key);
    if (tree === undefined || (type.mayBeEmpty && isNull(tree))) return undefined;
    if (tree.kind === "map") return this.#open(tree, { section: type.section, path: key });
    this.#reportInvalid(key, tree);
    return undefined;
  }

  /** See {@link collectExtensions}. */
  extensions(): Record<string, Json> {
    return collectExtensions(this.#tree, this.#options.section);
  }

  /** Reads a key that has a short string form and a long map form. */
  short(key: string): PositionedText | Section | undefined {
    const type = this.#typeOf(key, "short");
    const tree = this.tree(key);
    if (tree === undefined) return undefined;
    if (isText(tree)) return tree;
    if (tree.kind === "map") return this.#open(tree, { section: type.section, path: key });
    this.#reportInvalid(key, tree);
    return undefined;
  }

  /** Reads a map from names to values in short or long form. */
  namedOrShort(
    key: string,
  ): readonly { readonly name: string; readonly value: PositionedText | Section }[] {
    const type = this.#typeOf(key, "named");
    const found: { readonly name: string; readonly value: PositionedText | Section }[] = [];
    for (const [name, { value }] of this.#listEntries(key)) {
      const path = `${key}.${name}`;
      if (isText(value)) found.push({ name, value });
      else if (value.kind === "map") {
        found.push({ name, value: this.#open(value, { section: type.section, path }) });
      } else this.#reportInvalidItem(path, value, "a string or a map");
    }
    return found;
  }

  /** Reads a list of names, or a map from names to sections. */
  references(key: string): readonly {
    readonly name: string;
    readonly position: Position;
    readonly section: Section;
  }[] {
    const type = this.#typeOf(key, "references");
    const entries = this.#listEntries(key, (tree) => namesAsMap(tree, type.section));
    return entries.flatMap(([name, { keyPosition, value }]) => {
      const path = `${key}.${name}`;
      // A bare `front:` is a network without options, but a dependency needs a map.
      const isBare = isNull(value) && type.section !== "depends_on";
      const map = isBare ? { ...noEntries, position: keyPosition } : value;
      if (map.kind === "map") {
        const section = this.#open(map, { section: type.section, path });
        return [{ name, position: keyPosition, section }];
      }
      this.#reportInvalidItem(path, value, "a map");
      return [];
    });
  }

  /** Reads `HOST=ADDRESS` entries with their positions. */
  hosts(key: string): readonly PositionedText[] {
    const tree = this.tree(key);
    if (tree === undefined || isNull(tree)) return [];
    const list = hostsAsList(tree);
    if (list.kind !== "list") {
      this.#reportInvalid(key, tree);
      return [];
    }
    return this.#selectTexts(key, list.items);
  }

  /** Reads a list whose items are strings, or maps opened as sections. */
  items(key: string): readonly (PositionedText | Section)[] {
    const type = this.#typeOf(key, "items");
    const items: (PositionedText | Section)[] = [];
    for (const item of this.#listItems(key)) {
      if (isText(item)) items.push(item);
      else if (item.kind === "map" && type.section !== undefined) {
        items.push(this.#open(item, { section: type.section, path: key }));
      } else this.#reportInvalidItem(key, item);
    }
    return items;
  }

  /** Opens each value of a map of names, such as `services`, as a section. */
  named(
    key: string,
    where: (name: string) => string,
    diagnosticsFor: (tree: Tree, name: string) => Diagnostics = () => this.#options.diagnostics,
  ): readonly { readonly name: string; readonly position: Position; readonly section: Section }[] {
    const type = this.#typeOf(key, "named");
    return this.#listEntries(key).flatMap(([name, { keyPosition, value }]) => {
      const diagnostics = diagnosticsFor(value, name);
      // A bare `data:` is a volume without options.
      const map = isNull(value) ? { ...noEntries, position: keyPosition } : value;
      const options = { section: type.section, where: where(name), prefix: "", diagnostics };
      const section = openSection(map, options);
      return section === undefined ? [] : [{ name, position: keyPosition, section }];
    });
  }

  #entry(key: string): MapEntry | undefined {
    const { entries } = this.#tree;
    const other = extensionName(this.#options.section, key);
    const entry = entries.get(key) ?? (other === undefined ? undefined : entries.get(other));
    if (entry === undefined || meansUnset(this.#options.section, key, entry.value))
      return undefined;
    const type = findKeySchema(this.#options.section, key)?.type;
    const isUnset = type?.kind === "text" && type.mayBeEmpty && isEmptyText(entry.value);
    return isUnset ? undefined : entry;
  }

  /** Returns a list's items. A single string counts as a list. */
  #listItems(key: string): readonly Tree[] {
    const tree = this.tree(key);
    if (tree === undefined) return [];
    if (tree.kind === "list") return tree.items;
    if (isText(tree)) return [tree];
    this.#reportInvalid(key, tree);
    return [];
  }

  #open(tree: MapTree, at: { readonly section: SectionName; readonly path: string }): Section {
    const path = `${this.#options.prefix}${at.path}`;
    return new Section(tree, {
      section: at.section,
      where: `in \`${path}\``,
      prefix: `${path}.`,
      diagnostics: this.#options.diagnostics,
    });
  }

  #read<Kind extends ValueType["kind"], Value>(
    key: string,
    kind: Kind,
    read: (type: Extract<ValueType, { kind: Kind }>, tree: ScalarTree) => Value | undefined,
  ): Value | undefined {
    const type = this.#typeOf(key, kind);
    const tree = this.tree(key);
    if (tree === undefined) return undefined;
    const value = isText(tree) ? read(type, tree) : undefined;
    if (value === undefined) this.#reportInvalid(key, tree);
    return value;
  }

  #schema(key: string): KeySchema {
    const schema = findKeySchema(this.#options.section, key);
    // An unsupported key may still be read, to explain what is wrong with it.
    assert(schema !== undefined && schema.type.kind !== "any", `the key table knows \`${key}\``);
    return schema;
  }

  #typeOf<Kind extends ValueType["kind"]>(key: string, kind: Kind) {
    const { type } = this.#schema(key);
    assert(isOfKind(type, kind), `the key table says that \`${key}\` is a ${kind}`);
    return type;
  }

  /** Reports a value that is neither empty nor, after `normalize`, a map. */
  #listEntries(key: string, normalize = (tree: Tree) => tree): [string, MapEntry][] {
    const tree = this.tree(key);
    if (tree === undefined || isNull(tree)) return [];
    const map = normalize(tree);
    if (map.kind === "map") return [...map.entries];
    this.#reportInvalid(key, tree);
    return [];
  }

  #selectTexts(key: string, items: readonly Tree[]): readonly PositionedText[] {
    for (const item of items) if (!isText(item)) this.#reportInvalidItem(key, item);
    return items.filter(isText);
  }

  #reportInvalid(key: string, tree: Tree): void {
    const { type } = this.#schema(key);
    const values = tree.kind === "scalar" ? tree.text : "";
    if (type.kind === "choice" && isUnsupportedChoice(type, values)) {
      const { diagnostics, prefix } = this.#options;
      const message = `\`${prefix}${key}: ${excerpt(values)}\` is not supported yet`;
      const inPod = values.startsWith("service:")
        ? `, or combine it with \`network_mode: ${excerpt(values)}\``
        : "";
      const hint = `use ${describeType(type)}${inPod}`;
      if (type.isProtective) diagnostics.neverIgnored(tree.position, message, hint);
      else diagnostics.unsupported(tree.position, message, hint);
      return;
    }
    this.reject(key, describeType(type), hintForValue(type, values));
  }

  /** Reports a value that is not a list, or list items such as `- KEY: value`. */
  #reportInvalidPairs(key: string, tree: Tree): void {
    if (tree.kind !== "list") {
      this.#reportInvalid(key, tree);
      return;
    }
    for (const item of tree.items) {
      if (isText(item)) continue;
      const [first] = item.kind === "map" ? item.entries : [];
      const [name, entry] = first ?? [];
      const isPair = name !== undefined && entry?.value.kind === "scalar";
      const hint = isPair ? `write \`${excerpt(name.replace(/=.*/s, ""))}=…\`` : undefined;
      this.#reportInvalidItem(key, item, "`KEY=value`", hint);
    }
  }

  #reportInvalidItem(key: string, item: Tree, expectedKind = "a string", hint?: string): void {
    const message = `\`${this.#options.prefix}${key}\` contains ${describeTree(item)} where ${expectedKind} is expected`;
    this.#options.diagnostics.problem(
      item.position,
      message,
      hint ?? "correct or remove the entry",
    );
  }
}

const noEntries: Omit<MapTree, "position"> = { kind: "map", entries: new Map() };

function isNull(tree: Tree): boolean {
  return tree.kind === "scalar" && tree.type === "null";
}

function isEmptyText(tree: Tree): boolean {
  return tree.kind === "scalar" && tree.type === "text" && tree.text === "";
}

/** Numbers and booleans count as text. */
function isText(tree: Tree): tree is ScalarTree {
  return tree.kind === "scalar" && tree.type !== "null";
}

function isOfKind<Kind extends ValueType["kind"]>(
  type: ValueType,
  kind: Kind,
): type is Extract<ValueType, { kind: Kind }> {
  return type.kind === kind;
}

function atLeast(value: number | undefined, minimum: number): number | undefined {
  return value !== undefined && value >= minimum ? value : undefined;
}
