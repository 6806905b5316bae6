import { readFile } from "node:fs/promises";
import type { Schema } from "../src/api/server/io/openapi/components.ts";
import { describeRoutes, type RouteShape } from "../src/api/server/io/openapi/document.ts";

/**
 * Generates the client library's declarations: its `types.ts`, plus route types derived from the
 * JSON Schemas. Compiler-generated declarations would reference zod and every file that has a
 * schema.
 */
export async function generateLibraryTypes(typesPath: string): Promise<string> {
  const { shapes, schemas } = await describeRoutes();
  const writer = new TypeWriter(schemas);
  const routes = shapes.map((shape) => `  ${shape.name}: ${formatRoute(shape, writer)};\n`);
  return [
    (await readFile(typesPath, "utf8")).replace(/^import .*\n+/m, ""),
    "export declare const connect: Connect;",
    "export declare const SkeinError: SkeinErrorClass;",
    "export type SkeinError = InstanceType<SkeinErrorClass>;\n",
    `export interface Routes {\n${routes.join("")}}\n`,
    ...writer.declarations.values(),
    // Otherwise declarations without `export` would be exported too.
    "export {};\n",
  ].join("\n");
}

function formatRoute(
  { params, query, body, response, isStream }: RouteShape,
  writer: TypeWriter,
): string {
  const parts = Object.entries({ params, query }).filter(
    ([, { properties = {} }]) => Object.keys(properties).length > 0,
  );
  const request: Schema = {
    type: "object",
    properties: { ...Object.fromEntries(parts), ...(body && { body }) },
    required: [...parts.flatMap(([name, { required }]) => (required ? name : [])), "body"],
  };
  const indent = "    ";
  return `{
    request: ${writer.format(request, { isInput: true, indent })};
    answer: ${writer.format(response, { isInput: false, indent })};
    isStream: ${isStream};
  }`;
}

/** A field with a default is optional in a request. In a response the client has filled it in. */
type WriteOptions = { readonly isInput: boolean; readonly indent: string };

class TypeWriter {
  /** The declarations of the named schemas referenced so far. */
  readonly declarations = new Map<string, string>();
  readonly #schemas: Readonly<Record<string, Schema>>;

  constructor(schemas: Readonly<Record<string, Schema>>) {
    this.#schemas = schemas;
  }

  format(schema: Schema | boolean, options: WriteOptions): string {
    if (typeof schema === "boolean") return schema ? "unknown" : "never";
    if (schema.$ref !== undefined) return this.#named(schema.$ref.replace(/.*\//, ""), options);
    const values = "const" in schema ? [schema.const] : schema.enum;
    if (values !== undefined) return values.map((value) => JSON.stringify(value)).join(" | ");
    const choices = schema.anyOf ?? schema.oneOf;
    if (choices !== undefined) return choices.map((each) => this.format(each, options)).join(" | ");
    if (schema.allOf !== undefined) {
      return schema.allOf.map((each) => `(${this.format(each, options)})`).join(" & ");
    }
    return [schema.type ?? "unknown"]
      .flat()
      .map((type) => this.#formatKind(type, schema, options))
      .join(" | ");
  }

  #formatKind(type: string, schema: Schema, options: WriteOptions): string {
    if (type === "object") return this.#object(schema, options);
    if (type !== "array") return type === "integer" ? "number" : type;
    const tuple = schema.prefixItems?.map((each) => this.format(each, options));
    if (tuple !== undefined) return `${options.isInput ? "readonly " : ""}[${tuple.join(", ")}]`;
    const item = this.format((schema.items ?? true) as Schema | boolean, options);
    return `${options.isInput ? "ReadonlyArray" : "Array"}<${item}>`;
  }

  #object(
    { properties = {}, required = [], additionalProperties }: Schema,
    options: WriteOptions,
  ): string {
    const inner = { ...options, indent: `${options.indent}  ` };
    const lines = Object.entries(properties).map(([key, part]) => {
      const hasDefault = typeof part === "object" && "default" in part;
      const isRequired = required.includes(key) || (hasDefault && !options.isInput);
      const name = /^[A-Za-z_]\w*$/.test(key) ? key : JSON.stringify(key);
      const type = this.format(part, inner);
      return isRequired ? `${name}: ${type};` : `${name}?: ${type} | undefined;`;
    });
    if (additionalProperties)
      lines.push(`[key: string]: ${this.format(additionalProperties, inner)};`);
    if (lines.length === 0) return "Record<never, never>";
    return `{\n${lines.map((line) => `${inner.indent}${line}\n`).join("")}${options.indent}}`;
  }

  #named(component: string, { isInput }: WriteOptions): string {
    const name = isInput ? `${component}Input` : component;
    if (!this.declarations.has(name)) {
      const type = this.format(this.#schemas[component] ?? false, { isInput, indent: "" });
      this.declarations.set(name, `export type ${name} = ${type};\n`);
    }
    return name;
  }
}
