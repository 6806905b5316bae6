// Validates responses, and accepts the fields that a newer daemon adds to them.

import { z } from "zod";
import { ResponseError, type ResponseParser } from "./client.ts";

type Schema = z.core.$ZodType;

/** Creates the parser for the responses of a route, or for each document of its stream. */
export function createResponseDecoder(route: string, schema: z.ZodType): ResponseParser {
  let current = schema;
  return {
    parse: (document, options) => {
      let result = current.safeParse(document, options);
      // Copying a schema would slow every command, so it waits for a response that needs it.
      if (!result.success && current === schema) {
        current = allowUnknownFields(schema);
        result = current.safeParse(document, options);
      }
      if (result.success) return result.data;
      const [issue] = result.error.issues;
      const place = z.core.toDotPath(issue?.path ?? []) || "its root";
      throw new ResponseError(
        "internal",
        `Cannot read the daemon's response to ${route} at ${place} (${issue?.message}). Use a client of the daemon's version.`,
        { cause: result.error },
      );
    },
  };
}

/**
 * Copies a schema so that no object in it rejects an unknown field. A strict object is one that
 * requests contain too, such as a service spec. Its copy keeps unknown fields, so that a client
 * which changes one setting sends the others back.
 */
export function allowUnknownFields<Root extends Schema>(root: Root): Root {
  const copies = new Map<Schema, Schema>();
  const copyValue = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(copyValue);
    return value instanceof z.core.$ZodType ? copy(value) : value;
  };
  const copyProperties = (source: object) =>
    Object.fromEntries(Object.entries(source).map(([key, value]) => [key, copyValue(value)]));

  function copy(schema: Schema): Schema {
    const result = copies.get(schema) ?? rebuild(schema);
    copies.set(schema, result);
    return result;
  }

  function rebuild(schema: Schema): Schema {
    const { def } = (schema as z.core.$ZodTypes)._zod;
    if (def.type === "lazy") return z.lazy(() => copy(def.getter()));
    // A string format is its own check, so the checks are not copied.
    const changes = { ...copyProperties(def), ...(def.checks && { checks: def.checks }) };
    if (def.type === "object") {
      const catchall = def.catchall?._zod.def.type === "never" ? z.unknown() : def.catchall;
      Object.assign(changes, {
        shape: copyProperties(def.shape),
        catchall: catchall && copy(catchall),
      });
    }
    // The keys of such a record are the names of fields.
    if (def.type === "record" && def.keyType._zod.values) Object.assign(changes, { mode: "loose" });
    return z.core.clone(schema, { ...def, ...changes } as z.core.$ZodTypeDef);
  }

  return copy(root) as Root;
}
