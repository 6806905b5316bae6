// `node scripts/compose-keys.ts FILE` lists the keys of the Compose Specification for a test of the
// key table. FILE is `schema/compose-spec.json` of the repository compose-spec/compose-spec.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./run.ts";

export const composeKeysFile = join(root, "test/compose/schema/specification-keys.txt");

export type JsonSchema = {
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, JsonSchema>>;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly patternProperties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly items?: JsonSchema;
  readonly allOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
};

/** Lists paths such as `services.networks.aliases`, without list indexes and the user's names. */
export function listKeyPaths(document: JsonSchema): readonly string[] {
  const paths = new Set<string>();
  const visit = (schema: JsonSchema, path: readonly string[]) => {
    for (const [key, value] of Object.entries(schema.properties ?? {})) {
      paths.add([...path, key].join("."));
      visit(value, [...path, key]);
    }
    for (const part of listParts(schema, document)) visit(part, path);
  };
  visit(document, []);
  return [...paths].sort();
}

/** Lists the schemas whose keys have the same path as this one's. */
function listParts(schema: JsonSchema, { $defs = {} }: JsonSchema): readonly JsonSchema[] {
  const { $ref, items, additionalProperties, allOf = [], anyOf = [], oneOf = [] } = schema;
  const parts = [...allOf, ...anyOf, ...oneOf, ...Object.values(schema.patternProperties ?? {})];
  if (items !== undefined) parts.push(items);
  if (typeof additionalProperties === "object") parts.push(additionalProperties);
  if ($ref === undefined) return parts;
  const definition = $defs[$ref.replace("#/$defs/", "")];
  if (definition === undefined) throw new Error(`The schema does not define ${$ref}.`);
  return [...parts, definition];
}

if (import.meta.main) {
  const [file] = process.argv.slice(2);
  if (file === undefined) throw new Error("Usage: node scripts/compose-keys.ts compose-spec.json");
  const paths = listKeyPaths(JSON.parse(readFileSync(file, "utf8")));
  writeFileSync(composeKeysFile, `${paths.join("\n")}\n`);
}
