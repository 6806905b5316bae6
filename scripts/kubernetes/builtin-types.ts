// Table rows for the built-in kinds, from OpenAPI schemas and protobuf descriptors.

import type { FieldRow, TypeRow } from "../../src/features/kubernetes/schema/table-format.ts";
import type { ProtoField } from "./descriptors.ts";

export type OpenApiSchema = {
  type?: string;
  format?: string;
  default?: unknown;
  $ref?: string;
  allOf?: OpenApiSchema[];
  items?: OpenApiSchema;
  required?: string[];
  properties?: Record<string, OpenApiSchema>;
  additionalProperties?: OpenApiSchema;
  "x-kubernetes-list-type"?: string;
  "x-kubernetes-list-map-keys"?: string[];
  "x-kubernetes-map-type"?: string;
  "x-kubernetes-patch-strategy"?: string;
  "x-kubernetes-patch-merge-key"?: string;
};

type Descriptors = ReadonlyMap<string, readonly ProtoField[]>;

const scalarTypes: Readonly<Record<string, string>> = {
  "api.resource.Quantity": "quantity",
  "util.intstr.IntOrString": "intOrString",
  "meta.v1.Time": "time",
  "meta.v1.MicroTime": "microTime",
  "meta.v1.FieldsV1": "json",
  "pkg.runtime.RawExtension": "json",
};

/** Shortens `io.k8s.api.core.v1.Pod` to `core.v1.Pod`. */
export function toTypeId(name: string): string {
  return name.split(".").slice(-3).join(".");
}

export function describeBuiltinType(
  name: string,
  schema: OpenApiSchema,
  descriptors: Descriptors,
): TypeRow {
  const { properties = {}, required = [] } = schema;
  const names = Object.keys(properties).map((field) => field.toLowerCase());
  const protoFields = new Map(flatten(name.replace("io.k8s", ".k8s.io"), names, descriptors));
  const fields = Object.entries(properties).map(([field, property]) => {
    const proto = protoFields.get(field.toLowerCase());
    if (!proto && field !== "apiVersion" && field !== "kind")
      throw new Error(`${name}.${field} has no protobuf number.`);
    return [field, describeField(property, required.includes(field), proto)];
  });
  return {
    ...(schema["x-kubernetes-map-type"] === "atomic" && { atomic: true }),
    fields: Object.fromEntries(fields),
  };
}

type FlatField = { readonly numbers: number[]; readonly isNullable: boolean };

/** A message field that JSON lacks is inlined there, so its own fields get a path of numbers. */
function flatten(
  message: string,
  names: readonly string[],
  descriptors: Descriptors,
  path: readonly number[] = [],
): [string, FlatField][] {
  return (descriptors.get(message) ?? []).flatMap(({ name, number, messageName, isNullable }) => {
    const numbers = [...path, number];
    return names.includes(name.toLowerCase())
      ? [[name.toLowerCase(), { numbers, isNullable }]]
      : flatten(messageName, names, descriptors, numbers);
  });
}

function describeField(
  property: OpenApiSchema,
  isRequired: boolean,
  proto: FlatField | undefined,
): FieldRow {
  const type = formatType(property);
  const keys =
    property["x-kubernetes-list-type"] === "set" ? [] : property["x-kubernetes-list-map-keys"];
  const mapType = property["x-kubernetes-map-type"];
  const patch = property["x-kubernetes-patch-strategy"];
  const mergeKey = property["x-kubernetes-patch-merge-key"];
  const zero = classifyZero(type, isRequired, proto?.isNullable ?? false);
  return {
    type,
    ...(proto && { proto: proto.numbers }),
    ...(isRequired && { required: true }),
    ...(zero && { zero }),
    ...(keys && { keys }),
    ...(mapType && { atomic: mapType === "atomic" }),
    ...(patch && { patch }),
    ...(mergeKey && { mergeKey }),
  };
}

function classifyZero(type: string, isRequired: boolean, isNullable: boolean): FieldRow["zero"] {
  if (/^[[{]/.test(type)) return "omit";
  if (isNullable) return undefined;
  if (type.includes(".") || type === "quantity") return "fill";
  return isRequired ? undefined : "omit";
}

function formatType(schema: OpenApiSchema): string {
  const reference = schema.$ref ?? schema.allOf?.[0]?.$ref;
  if (reference) return scalarTypes[toTypeId(reference)] ?? toTypeId(reference);
  if (schema.items) return `[]${formatType(schema.items)}`;
  if (schema.additionalProperties) return `{}${formatType(schema.additionalProperties)}`;
  return schema.format === "byte" ? "bytes" : `${schema.format ?? schema.type}`;
}
