// A document's keys as they are written: with their lines, and with the repeats that parsing drops.

import { isMap, isNode, isScalar, isSeq } from "yaml";
import { maxValues, tooManyValues } from "../schema/json.ts";

export type Outline = {
  /** The line of the key, or of the list item. */
  readonly line: number;
  /** Set for an entry of a mapping. */
  readonly key: string | undefined;
  /** Set if the value is a string. */
  readonly text: string | undefined;
  readonly children: readonly Outline[];
};

export type RepeatedKey = {
  readonly key: string;
  readonly earlier: Outline;
  readonly later: Outline;
};

/** Aliases are not followed, and `<<` is no key: overriding what it merges is its purpose. */
export function outlineYaml(root: unknown, lineAt: (offset: number) => number): Outline {
  function outline(value: unknown, key?: unknown): Outline {
    const start = key ?? value;
    let children: readonly Outline[] = [];
    if (isMap(value)) children = value.items.map((pair) => outline(pair.value, pair.key));
    if (isSeq(value)) children = value.items.map((item) => outline(item));
    return {
      line: lineAt(isNode(start) ? (start.range?.[0] ?? 0) : 0),
      key: isScalar(key) && typeof key.value !== "symbol" ? String(key.value) : undefined,
      text: isScalar(value) && typeof value.value === "string" ? value.value : undefined,
      children,
    };
  }
  return outline(root);
}

/** A string, a bracket, a line break, or another literal. Commas and colons are skipped. */
const jsonToken = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]\n]|[\w.+-]+/g;

/** Takes valid JSON. The YAML parser could read it too, but only up to a much smaller size. */
export function outlineJson(json: string, firstLine: number): Outline {
  const tokens = json.matchAll(jsonToken);
  let currentLine = firstLine;
  let valueCount = 0;

  function nextToken(): string {
    for (;;) {
      const token = tokens.next().value?.[0] ?? "";
      if (token !== "\n") return token;
      currentLine += 1;
    }
  }

  function outline(start: string, key?: string): Outline {
    valueCount += 1;
    if (valueCount > maxValues) throw tooManyValues();
    const line = currentLine;
    const children: Outline[] = [];
    if (start === "{") {
      for (let token = nextToken(); token !== "}"; token = nextToken())
        children.push(outline(nextToken(), JSON.parse(token)));
    } else if (start === "[") {
      for (let token = nextToken(); token !== "]"; token = nextToken())
        children.push(outline(token));
    }
    return { line, key, text: start.startsWith('"') ? JSON.parse(start) : undefined, children };
  }

  return outline(nextToken());
}

/** The entry whose value counts, which is the last. */
export function findEntry(mapping: Outline | undefined, key: string): Outline | undefined {
  return mapping?.children.findLast((entry) => entry.key === key);
}

/** The repeats among a mapping's own keys. */
export function listRepeatedKeys(mapping: Outline): readonly RepeatedKey[] {
  const seen = new Map<string, Outline>();
  const repeats: RepeatedKey[] = [];
  for (const later of mapping.children) {
    const { key } = later;
    if (key === undefined) continue;
    const earlier = seen.get(key);
    if (earlier) repeats.push({ key, earlier, later });
    seen.set(key, later);
  }
  return repeats;
}

/** Yields a value and all that it contains. */
export function* walkOutline(outline: Outline): Generator<Outline> {
  yield outline;
  for (const child of outline.children) yield* walkOutline(child);
}
