// Checks a value against its shape, and brings it into the form in which it is stored.

import { asList, asObject, isObject, isZero, type JsonObject } from "./json.ts";
import { scalars } from "./scalars.ts";
import { childShape, joinPath, type Shape, type Struct } from "./shape.ts";

export type TypeProblems = {
  onUnknownField(path: string): void;
  /** The message does not quote the value. */
  onMismatch(message: string): never;
};

/** Returns a copy with canonical scalars and without unknown fields. Nulls stay. */
export function checkTypes(
  shape: Shape,
  value: unknown,
  problems: TypeProblems,
  path = "",
): unknown {
  if (value === null || value === undefined) return null;
  const mismatch = (expected: string) =>
    problems.onMismatch(`${path || "the body"} must be ${expected}`);
  if (shape.kind === "scalar")
    return scalars[shape.type].read(value) ?? mismatch(scalars[shape.type].description);
  if (shape.kind === "list") {
    if (!Array.isArray(value)) return mismatch("a list");
    return value.map((item, i) => checkTypes(shape.item, item, problems, `${path}[${i}]`));
  }
  if (!isObject(value)) return mismatch("an object");
  const copy: JsonObject = {};
  for (const key of Object.keys(value)) {
    const child = childShape(shape, key);
    if (child) copy[key] = checkTypes(child, value[key], problems, joinPath(path, key));
    else problems.onUnknownField(joinPath(path, key));
  }
  return copy;
}

/**
 * Returns a copy of a well-typed object in which equal meanings have equal JSON: no nulls, zero
 * values omitted or filled in as the table says, and keys in order.
 */
export function normalize(shape: Struct, object: unknown): JsonObject {
  const source = asObject(object);
  const copy: JsonObject = {};
  for (const [name, field] of shape.fields) {
    const value = source[name] ?? null;
    const isOmitted = field.zero === "omit" ? isZero(value) : value === null && !field.zero;
    if (!isOmitted) copy[name] = normalizeValue(field.shape, value);
  }
  return copy;
}

function normalizeValue(shape: Shape, value: unknown): unknown {
  switch (shape.kind) {
    case "scalar":
      return value ?? scalars[shape.type].zero;
    case "struct":
      return normalize(shape, value);
    case "list":
      return asList(value).map((item) => normalizeValue(shape.item, item));
    case "map": {
      const map = asObject(value);
      const keys = Object.keys(map).sort();
      return Object.fromEntries(keys.map((key) => [key, normalizeValue(shape.item, map[key])]));
    }
  }
}
