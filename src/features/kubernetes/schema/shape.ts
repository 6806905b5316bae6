// The schema table, resolved into trees. Decoding, patches, OpenAPI and verdicts all walk these.

import { apiVersionOf, type GroupVersionKind } from "../object.ts";
import { StatusError } from "../status.ts";
import rows from "./table.json" with { type: "json" };
import type { FieldRow, Table } from "./table-format.ts";

export type ScalarType =
  | "string"
  | "boolean"
  | "int32"
  | "int64"
  | "bytes"
  | "time"
  | "microTime"
  | "quantity"
  | "intOrString"
  | "json";

export type Field = FieldRow & { readonly shape: Shape };

export type Struct = {
  readonly kind: "struct";
  /** Such as `core.v1.Container`. */
  readonly id: string;
  /** Such as `Container`. */
  readonly name: string;
  readonly isAtomic: boolean;
  readonly fields: ReadonlyMap<string, Field>;
};

export type List = {
  readonly kind: "list";
  readonly item: Shape;
  readonly isAtomic: boolean;
  readonly keys: readonly string[];
};

export type Shape =
  | { readonly kind: "scalar"; readonly type: ScalarType; readonly isAtomic: true }
  | { readonly kind: "map"; readonly item: Shape; readonly isAtomic: boolean }
  | List
  | Struct;

const table = rows as Table;
const structs = new Map<string, Struct>();

export function findShape(type: GroupVersionKind): Struct | undefined {
  const id = table.kinds[`${apiVersionOf(type)}/${type.kind}`];
  return id === undefined ? undefined : resolveStruct(id);
}

export function shapeOf(type: GroupVersionKind): Struct {
  const shape = findShape(type);
  if (!shape) throw new StatusError("MethodNotAllowed", `${type.kind} objects cannot be written`);
  return shape;
}

/** The shape of a struct's field or a map's value. */
export function childShape(shape: Shape | undefined, key: string): Shape | undefined {
  if (shape?.kind === "struct") return shape.fields.get(key)?.shape;
  return shape?.kind === "map" ? shape.item : undefined;
}

export function joinPath(path: string, field: string): string {
  return path === "" ? field : `${path}.${field}`;
}

function resolveStruct(id: string): Struct {
  const cached = structs.get(id);
  if (cached) return cached;
  const row = table.types[id];
  const fields = new Map<string, Field>();
  for (const [name, field] of Object.entries(row?.fields ?? {}))
    fields.set(name, { ...field, shape: resolve(field) });
  const name = id.slice(id.lastIndexOf(".") + 1);
  const struct: Struct = { kind: "struct", id, name, isAtomic: row?.atomic ?? false, fields };
  structs.set(id, struct);
  return struct;
}

function resolve({ type, keys, atomic }: FieldRow): Shape {
  const item = () => resolve({ type: type.slice(2) });
  if (type.startsWith("[]"))
    return { kind: "list", item: item(), isAtomic: !keys, keys: keys ?? [] };
  if (type.startsWith("{}")) return { kind: "map", item: item(), isAtomic: atomic ?? false };
  if (!type.includes(".")) return { kind: "scalar", type: type as ScalarType, isAtomic: true };
  const struct = resolveStruct(type);
  return atomic === undefined ? struct : { ...struct, isAtomic: atomic };
}
