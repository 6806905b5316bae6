import { z } from "zod";

type Schema = z.core.JSONSchema.JSONSchema;

export function toJsonSchema(schema: z.ZodType): Schema {
  return z.toJSONSchema(schema, { io: "input", unrepresentable: "any" });
}

/** The leaves of a schema by dotted path. Lists add nothing to a path, and a map of objects adds `*`. */
export function listFields(
  schema: Schema,
  path: readonly string[] = [],
): (readonly [string, Schema])[] {
  const variants = schema.anyOf ?? schema.oneOf;
  if (variants) return variants.flatMap((each) => listFields(each, path));
  if (schema.items) return listFields(schema.items as Schema, path);
  const entry = schema.additionalProperties as Schema | undefined;
  const properties = schema.properties ?? (entry?.properties && { "*": entry });
  if (properties === undefined) return [[path.join("."), schema]];
  return Object.entries(properties).flatMap(([key, each]) =>
    listFields(each as Schema, [...path, key]),
  );
}

export function isFreeText(schema: Schema): boolean {
  return (
    !schema.enum && !schema.const && ["string", "object", undefined].includes(schema.type as string)
  );
}

/** A document of the schema's shape, with the required fields and those that `values` has by path. */
export function createSample(
  schema: Schema,
  values: Readonly<Record<string, unknown>>,
  path: string,
): unknown {
  const [variant] = schema.anyOf ?? schema.oneOf ?? [];
  if (variant) return createSample(variant, values, path);
  const isSet = (at: string) => Object.keys(values).some((key) => `${key}.`.startsWith(`${at}.`));
  if (schema.items) return isSet(path) ? [createSample(schema.items as Schema, values, path)] : [];
  if (schema.properties === undefined)
    return values[path] ?? schema.default ?? schema.enum?.[0] ?? "1";
  return Object.fromEntries(
    Object.entries(schema.properties as Record<string, Schema>)
      .filter(
        ([key, each]) =>
          schema.required?.includes(key) || "default" in each || isSet(`${path}.${key}`),
      )
      .map(([key, each]) => [key, createSample(each, values, `${path}.${key}`)]),
  );
}
