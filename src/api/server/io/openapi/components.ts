// Converts zod schemas to JSON Schema and extracts shared OpenAPI components.

import { z } from "zod";
import { assert } from "../../../../lib/index.ts";

export type Schema = z.core.JSONSchema.JSONSchema;

const prefix = "#/components/schemas/";
/** Shorter schemas are easier to read inline. */
const minSharedLength = 200;

const anyJson: Schema = { description: "Any JSON value." };

export function refTo(name: string): Schema {
  return { $ref: `${prefix}${name}` };
}

/** Converts a schema's wire form, in which fields with defaults are optional. */
export function toJsonSchema(schema: z.ZodType): Schema {
  const { $schema: _, $defs = {}, ...rest } = z.toJSONSchema(schema, { io: "input" });
  for (const [name, definition] of Object.entries($defs)) {
    const isJson = JSON.stringify(definition).replaceAll(name, "") === jsonDefinition();
    assert(isJson, "JSON must be the only recursive schema in the API");
  }
  return simplify(rest);
}

function jsonDefinition(): string {
  const { $defs = {} } = z.toJSONSchema(z.array(z.json()), { io: "input" });
  const [[name = "", definition] = []] = Object.entries($defs);
  return JSON.stringify(definition).replaceAll(name, "");
}

/** Drops redundant keywords, and `readOnly`, which in OpenAPI means "never sent in a request". */
function simplify(schema: Schema): Schema {
  if (schema.$ref !== undefined) return { ...schema, ...refTo("Json") };
  const isRedundant = ([key, value]: [string, unknown]) =>
    key === "readOnly" ||
    (key === "pattern" && schema.format === "date-time") ||
    (key === "propertyNames" && JSON.stringify(value) === '{"type":"string"}') ||
    (["minimum", "maximum"].includes(key) && Math.abs(Number(value)) === Number.MAX_SAFE_INTEGER);
  const kept = Object.entries(schema).filter((entry) => !isRedundant(entry));
  return mapSubschemas(Object.fromEntries(kept), simplify);
}

/** Maps the direct subschemas. `key` is the property that a subschema describes, if any. */
function mapSubschemas(schema: Schema, change: (part: Schema, key: string) => Schema): Schema {
  const part = (value: unknown, key = ""): unknown => {
    if (Array.isArray(value)) return value.map((each) => part(each));
    return typeof value === "object" ? change(value as Schema, key) : value;
  };
  const nested = ["items", "prefixItems", "additionalProperties", "anyOf", "oneOf", "allOf"];
  const entries = Object.entries(schema).map(([keyword, value]) => {
    if (keyword !== "properties") return [keyword, nested.includes(keyword) ? part(value) : value];
    const properties = Object.entries(value as object).map(([key, each]) => [key, part(each, key)]);
    return [keyword, Object.fromEntries(properties)];
  });
  return Object.fromEntries(entries);
}

/** Collects named and repeated schemas, so that each is written once. */
export class Components {
  readonly schemas: Record<string, Schema> = { Json: anyJson };
  /** Both maps are keyed by the schema's JSON. */
  readonly #uses = new Map<string, number>();
  readonly #names = new Map<string, string>();

  constructor(all: readonly Schema[], named: Readonly<Record<string, Schema>>) {
    for (const schema of all) this.#count(schema);
    for (const [name, schema] of Object.entries(named)) this.#names.set(schemaKey(schema), name);
    for (const [name, schema] of Object.entries(named)) this.extract(schema, name);
  }

  /** Replaces shared parts with references. An unnamed component is named after its first use. */
  extract(schema: Schema, fallbackName: string): Schema {
    const text = schemaKey(schema);
    const isCommon = (this.#uses.get(text) ?? 0) > 1 && text.length >= minSharedLength;
    const extractUnder = (name: string) => (part: Schema, key: string) =>
      this.extract(part, name + pascalCase(key));
    if (!this.#names.has(text) && !(isCommon && schema.properties !== undefined)) {
      return mapSubschemas(schema, extractUnder(fallbackName));
    }
    const name = this.#names.getOrInsertComputed(text, () => this.#uniqueName(fallbackName));
    const { default: defaultValue, ...shape } = schema;
    this.schemas[name] ??= mapSubschemas(shape, extractUnder(name));
    return { ...refTo(name), ...(defaultValue !== undefined && { default: defaultValue }) };
  }

  #count(schema: Schema): Schema {
    const text = schemaKey(schema);
    const uses = this.#uses.get(text) ?? 0;
    this.#uses.set(text, uses + 1);
    const isWrittenOnce = uses > 0 && schema.properties !== undefined;
    return isWrittenOnce ? schema : mapSubschemas(schema, (part) => this.#count(part));
  }

  #uniqueName(fallbackName: string): string {
    const taken = new Set(this.#names.values());
    let name = fallbackName;
    for (let number = 2; taken.has(name); number += 1) name = `${fallbackName}${number}`;
    return name;
  }
}

function schemaKey({ default: _, ...shape }: Schema): string {
  return JSON.stringify(shape);
}

export function pascalCase(name: string): string {
  return name.replace(/(?:^|[^A-Za-z0-9]+)(.?)/g, (_, letter: string) => letter.toUpperCase());
}
