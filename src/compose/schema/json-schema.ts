import { durationPattern } from "../../lib/units.ts";
import { decimalPattern } from "../../model/spec/scalars.ts";
import { servicePattern } from "../../model/spec/service-name.ts";
import type { Json } from "../../model/spec/service-spec.ts";
import type { KeySchema, SectionName, ValueType } from "./key-schema.ts";
import { keyTable } from "./key-table.ts";
import { unsetValues } from "./unset-values.ts";

type Schema = { readonly [key: string]: Json };

/**
 * Generates the JSON Schema of a manifest, for editors, from the parser's key table. It checks only
 * the structure, not the syntax of strings or references to names. Any string with a `$` is
 * accepted, since interpolation may make it valid.
 */
export function manifestSchema(): Schema {
  const names = Object.keys(keyTable) as SectionName[];
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "Skein manifest",
    description: "The subset of the Compose Specification that Skein supports.",
    ...sectionSchema("top"),
    definitions: Object.fromEntries(names.map((name) => [name, sectionSchema(name)])),
  };
}

/** The keys that each section always requires. */
const required: Partial<Record<SectionName, readonly string[]>> = {
  include: ["path"],
  extends: ["service"],
  env_file: ["path"],
  port: ["target"],
  mount: ["type", "target"],
  device: ["source"],
  ulimit: ["soft", "hard"],
  blkio_weight: ["path", "weight"],
  blkio_rate: ["path", "rate"],
  ingress: ["host"],
  redirect: ["to"],
  rate_limit: ["requests"],
  "x-update": ["strategy"],
};

function sectionSchema(name: SectionName): Schema {
  const keys = keyTable[name];
  const properties = Object.entries(keys).map(
    ([key, rule]) => [key, keyToJsonSchema(rule, unsetValues(name, key))] as const,
  );
  return {
    type: "object",
    properties: Object.fromEntries(properties),
    patternProperties: { "^x-": {} },
    additionalProperties: false,
    ...(required[name] && { required: [...(required[name] ?? [])] }),
    ...(name === "top" && { anyOf: [{ required: ["services"] }, { required: ["include"] }] }),
    ...(name === "service" && {
      anyOf: [{ required: ["image"] }, { required: ["build"] }, { required: ["extends"] }],
    }),
  };
}

function keyToJsonSchema(rule: KeySchema, unset: readonly string[]): Schema {
  switch (rule.status) {
    case "supported":
      return { ...orUnset(typeSchema(rule.type), unset), description: rule.note };
    case "no-effect": {
      const description = `Has no effect. ${rule.note}`;
      // Its nested keys may have a different status.
      const isContainer = rule.type.kind === "named" || rule.type.kind === "references";
      return isContainer ? { ...typeSchema(rule.type), description } : { description };
    }
    case "not-yet":
    case "never-ignored":
      // Editors mark the key and show why.
      return {
        ...(rule.defaults.length > 0 ? { enum: [...rule.defaults] } : { not: {} }),
        description: `Not supported yet. ${rule.note}`,
      };
  }
}

function orUnset(schema: Schema, unset: readonly string[]): Schema {
  const values = unset.map((each) => (each === "" ? each : Number(each)));
  return values.length === 0 ? schema : { anyOf: [schema, { enum: values }] };
}

const variable: Schema = { type: "string", pattern: "\\$" };
const scalar: Schema = { type: ["string", "number", "boolean"] };
const anyText: Schema = { type: ["string", "number"] };
const text: Schema = { ...anyText, minLength: 1 };
const pairs: Schema = {
  anyOf: [
    { type: "object", additionalProperties: { type: ["string", "number", "boolean", "null"] } },
    { type: "array", items: scalar },
    { type: "null" },
  ],
};

function typeSchema(type: ValueType): Schema {
  switch (type.kind) {
    case "text":
      return type.mayBeEmpty ? anyText : text;
    case "boolean":
      return {
        anyOf: [
          { type: "boolean" },
          {
            type: "string",
            pattern:
              "^(?:true|false|True|False|TRUE|FALSE|[yY](?:es|ES)?|[nN][oO]?|[oO](?:n|N|ff|FF))$",
          },
          variable,
        ],
      };
    case "integer":
    case "number":
      return numberSchema(type);
    case "duration":
      return {
        anyOf: [{ type: "string", pattern: durationPattern }, { const: 0 }, variable],
      };
    case "bytes":
      return {
        anyOf: [
          { type: "number", minimum: type.minimum },
          { type: "string", pattern: "^[0-9]+(?:\\.[0-9]+)? ?[kKmMgGtTpP]?i?[bB]?$" },
          variable,
        ],
      };
    case "cpus":
      return {
        anyOf: [
          { type: "number", minimum: 0.001, maximum: 1_024 },
          { type: "string", pattern: decimalPattern },
          variable,
        ],
      };
    case "choice":
      return {
        anyOf: [
          { enum: [...type.values, ...Object.keys(type.aliases ?? {})] },
          variable,
          ...(type.notYet.includes("service:*") ? [{ type: "string", pattern: "^service:" }] : []),
        ],
      };
    case "command":
      return { anyOf: [scalar, { type: "array", items: scalar }, { type: "null" }] };
    case "texts":
      return { anyOf: [scalar, { type: "array", items: scalar }] };
    case "pairs":
      return pairs;
    case "hosts":
      return {
        anyOf: [
          {
            type: "object",
            additionalProperties: { anyOf: [scalar, { type: "array", items: scalar }] },
          },
          { type: "array", items: scalar },
          { type: "null" },
        ],
      };
    case "section":
      return type.mayBeEmpty
        ? { anyOf: [reference(type.section), { type: "null" }] }
        : reference(type.section);
    case "short":
      return { anyOf: [scalar, reference(type.section)] };
    case "named":
      return namedSchema(type);
    case "references":
      return {
        anyOf: [
          { type: "array", items: scalar },
          { type: "object", additionalProperties: referenceValueSchema(type.section) },
          { type: "null" },
        ],
      };
    case "items":
      return itemsSchema(type.section);
    case "any":
      return {};
  }
}

/** A bare `front:` is a network without options. */
function referenceValueSchema(section: SectionName): Schema {
  return section === "depends_on"
    ? reference(section)
    : { anyOf: [reference(section), { type: "null" }] };
}

function reference(section: SectionName): Schema {
  return { $ref: `#/definitions/${section}` };
}

function numberSchema(type: Extract<ValueType, { kind: "integer" | "number" }>): Schema {
  const { minimum, maximum } = type;
  const pattern = type.kind === "integer" ? "^-?[0-9]+$" : decimalPattern;
  return { anyOf: [{ type: type.kind, minimum, maximum }, { type: "string", pattern }, variable] };
}

function namedSchema({ section, shape }: Extract<ValueType, { kind: "named" }>): Schema {
  const value: Schema = {
    anyOf: [
      reference(section),
      // A bare `data:` is a volume without options, but a service needs an image.
      ...(shape === undefined ? (section === "service" ? [] : [{ type: "null" }]) : [scalar]),
    ],
  };
  if (section !== "service")
    return { anyOf: [{ type: "object", additionalProperties: value }, { type: "null" }] };
  return {
    type: "object",
    patternProperties: { [servicePattern]: value },
    additionalProperties: false,
    minProperties: 1,
  };
}

function itemsSchema(section: SectionName | undefined): Schema {
  const inner = section === undefined ? [] : [reference(section)];
  return { anyOf: [scalar, { type: "array", items: { anyOf: [scalar, ...inner] } }] };
}
