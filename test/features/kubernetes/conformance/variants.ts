// Random variants of an object, and random patches for it.

import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { isObject } from "../../../../src/features/kubernetes/schema/json.ts";
import {
  childShape,
  type Shape,
  shapeOf,
} from "../../../../src/features/kubernetes/schema/shape.ts";
import { type Random, randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import type { Document } from "../harness.ts";

export const samples: readonly Document[] = parse(
  readFileSync(new URL("samples.yaml", import.meta.url), "utf8"),
);

export type Path = readonly string[];

export function typeOf({ apiVersion, kind }: Document) {
  const [version, group = ""] = apiVersion.split("/").reverse();
  return { group, version, kind };
}

/** Every value inside a document, except those that identify it. */
export function listValues(value: Document, path: Path = []): [Path, Document][] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, child]): [Path, Document][] => {
    const at = [...path, key];
    const inner = listValues(child, at);
    return /^(apiVersion|kind|metadata(\.name(space)?)?)$/.test(at.join("."))
      ? inner
      : [[at, child], ...inner];
  });
}

/** Returns a copy with one value replaced, or removed by undefined. A missing path changes nothing. */
export function withValue(document: Document, [key, ...rest]: Path, value: unknown): Document {
  if (key === undefined) return value;
  if (typeof document !== "object" || document === null || !Object.hasOwn(document, key))
    return document;
  const entries = Object.entries({
    ...document,
    [key]: withValue(document[key], rest, value),
  }).filter(([, child]) => child !== undefined);
  return Array.isArray(document) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}

/** Replacements that are often invalid. */
export function edgeValues(value: unknown): unknown[] {
  if (typeof value === "string") return [undefined, "", "../Not valid"];
  if (typeof value === "number") return [undefined, 0, -1, 70_000];
  if (typeof value === "boolean") return [undefined, !value];
  return Array.isArray(value) ? [[], [...value, value[0]]] : [undefined, {}];
}

export class Variants {
  readonly #random: Random;
  readonly #sample: Document;

  constructor(seed: number, sample: Document) {
    this.#random = seededRandom(seed);
    this.#sample = sample;
  }

  chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[randomBelow(this.#random, items.length)] as T;
  }

  /** One change to a value of the sample. Most are valid. */
  edit(): [Path, unknown] {
    const [path, value] = this.pick(listValues(this.#sample));
    if (this.chance(0.1)) return [path, this.pick(edgeValues(value))];
    if (this.chance(0.03)) return [path, isObject(value) ? { ...value, misspelt: 1 } : [[1]]];
    return [path, this.chance(0.3) ? undefined : this.#change(value)];
  }

  whole(): Document {
    let object = this.#sample;
    while (this.chance(0.6)) object = withValue(object, ...this.edit());
    return object;
  }

  /** Some fields of a variant. Merge patches also get nulls, and strategic ones directives. */
  part(style: "apply" | "merge" | "strategic"): Document {
    return this.#thin(shapeOf(typeOf(this.#sample)), this.whole(), style);
  }

  jsonPatch(): object[] {
    const toPointer = (path: Path) => path.map((key) => `/${key.replaceAll("/", "~1")}`).join("");
    const [path, value] = this.edit();
    const op = value === undefined ? "remove" : this.pick(["add", "replace", "replace", "test"]);
    const transfer = {
      op: this.pick(["copy", "move"]),
      from: "/metadata/labels/owner",
      path: "/metadata/labels/heir",
    };
    return [{ op, path: toPointer(path), value }, ...(this.chance(0.2) ? [transfer] : [])];
  }

  #change(value: unknown): unknown {
    if (typeof value === "number") return value + 1;
    if (typeof value === "boolean") return !value;
    if (typeof value === "string")
      return /^[a-z/]/.test(value) ? `${value}2` : value.replace(/^\d/, "2");
    return Array.isArray(value) ? this.#shuffle(value) : value;
  }

  #shuffle<T>(items: readonly T[]): T[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(randomBelow(this.#random, rest.length), 1));
  }

  #thin(
    shape: Shape | undefined,
    value: Document,
    style: string,
    keys: readonly string[] = [],
  ): Document {
    if (!isObject(value) || (shape?.isAtomic && style === "apply")) return value;
    const isStrategic = style === "strategic";
    const isInner = !("apiVersion" in value || "name" in value);
    if (isStrategic && isInner && this.chance(0.04)) return { ...value, $patch: "replace" };
    const part: Document = {};
    for (const [key, child] of Object.entries(value)) {
      const field = shape?.kind === "struct" ? shape.fields.get(key) : undefined;
      if (keys.includes(key)) part[key] = child;
      else if (this.chance(isObject(child) ? 0.15 : 0.4)) continue;
      else if (this.chance(0.05) && !/^(apiVersion|kind|metadata|name(space)?)$/.test(key))
        part[key] = null;
      else if (
        field?.shape.kind === "list" &&
        field.patch &&
        Array.isArray(child) &&
        style !== "merge"
      ) {
        const { item, keys } = field.shape;
        const order = this.#shuffle(child);
        const kept = order.filter(() => this.chance(0.7));
        part[key] = kept.map((each) => this.#thin(item, each, style, keys));
        if (isStrategic)
          this.#addDirectives(
            part,
            key,
            field.mergeKey,
            order,
            order.find((each) => !kept.includes(each)),
          );
      } else part[key] = this.#thin(childShape(shape, key), child, style);
    }
    if (isStrategic && isInner && "type" in part && this.chance(0.3))
      part.$retainKeys = Object.keys(part);
    return part;
  }

  #addDirectives(
    part: Document,
    key: string,
    mergeKey: string | undefined,
    order: Document[],
    spare: Document,
  ): void {
    const identify = (item: Document) => (mergeKey ? { [mergeKey]: item[mergeKey] } : item);
    if (this.chance(0.4))
      part[`$setElementOrder/${key}`] = order.filter((item) => item !== spare).map(identify);
    else if (mergeKey && this.chance(0.1)) part[key].push({ $patch: "replace" });
    if (spare === undefined || this.chance(0.5)) return;
    if (mergeKey) part[key].push({ ...identify(spare), $patch: "delete" });
    else part[`$deleteFromPrimitiveList/${key}`] = [spare];
  }
}
