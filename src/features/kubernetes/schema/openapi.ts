// OpenAPI v3 documents. kubectl reads them for `explain`, for the merge keys of `apply`, and to
// learn that the server validates fields.

import { apiVersionOf } from "../object.ts";
import { patchTypes } from "../patch/patch-types.ts";
import type { Resource } from "../resource.ts";
import { scalars } from "./scalars.ts";
import { type Field, findShape, type Shape, type Struct } from "./shape.ts";

type Schemas = Record<string, object>;

const typeKey = "x-kubernetes-group-version-kind";

/** Describes the resources of one group and version. */
export function openApiDocument(resources: readonly Resource[]): object {
  const paths: Record<string, object> = {};
  const schemas: Schemas = {};
  for (const resource of resources) {
    const shape = findShape(resource);
    if (!shape) continue;
    const { group, version, kind, plural, isNamespaced } = resource;
    const scope = isNamespaced ? "/namespaces/{namespace}" : "";
    const path = `/${group ? "apis" : "api"}/${apiVersionOf(resource)}${scope}/${plural}/{name}`;
    paths[path] = describePath(resource, describe(shape, schemas));
    schemas[schemaName(shape)] = {
      ...schemas[schemaName(shape)],
      [typeKey]: [{ group, version, kind }],
    };
  }
  return {
    openapi: "3.0.0",
    info: { title: "Skein", version: "1.34" },
    paths,
    components: { schemas },
  };
}

function describePath({ group, version, kind, isNamespaced }: Resource, schema: object): object {
  const parameters = (place: string, names: readonly string[]) =>
    names.map((name) => ({
      name,
      in: place,
      required: place === "path",
      schema: { type: "string" },
    }));
  const get = {
    [typeKey]: { group, version, kind },
    responses: { 200: { description: "OK", content: { "application/json": { schema } } } },
  };
  return {
    parameters: parameters("path", isNamespaced ? ["namespace", "name"] : ["name"]),
    get,
    patch: {
      ...get,
      parameters: parameters("query", ["dryRun", "fieldManager", "fieldValidation", "force"]),
      requestBody: {
        content: Object.fromEntries(Object.values(patchTypes).map((type) => [type, {}])),
      },
    },
  };
}

function schemaName({ id }: Struct): string {
  return `io.k8s.${id.startsWith("meta.") ? "apimachinery.pkg.apis" : "api"}.${id}`;
}

/** Adds the types that the shape refers to to `schemas`. */
function describe(shape: Shape, schemas: Schemas): object {
  const refer = (name: string, build: () => object) => {
    schemas[name] ??= build();
    return { allOf: [{ $ref: `#/components/schemas/${name}` }] };
  };
  switch (shape.kind) {
    case "scalar": {
      // `kubectl explain` shows a union by its name.
      const { openApi } = scalars[shape.type];
      return "oneOf" in openApi ? refer(shape.type, () => openApi) : openApi;
    }
    case "list":
      return { type: "array", items: describe(shape.item, schemas) };
    case "map":
      return { type: "object", additionalProperties: describe(shape.item, schemas) };
    case "struct":
      return refer(schemaName(shape), () => {
        const fields = [...shape.fields];
        const required = fields.filter(([, field]) => field.required).map(([name]) => name);
        const properties = fields.map(([name, field]) => [name, describeField(field, schemas)]);
        return {
          type: "object",
          properties: Object.fromEntries(properties),
          ...(required.length > 0 && { required }),
        };
      });
  }
}

function describeField({ shape, keys, patch, mergeKey }: Field, schemas: Schemas): object {
  const isMap = shape.kind === "map" || shape.kind === "struct";
  return {
    ...describe(shape, schemas),
    ...(isMap && shape.isAtomic && { "x-kubernetes-map-type": "atomic" }),
    ...(keys && { "x-kubernetes-list-type": keys.length > 0 ? "map" : "set" }),
    ...(keys?.length && { "x-kubernetes-list-map-keys": keys }),
    ...(patch && { "x-kubernetes-patch-strategy": patch }),
    ...(mergeKey && { "x-kubernetes-patch-merge-key": mergeKey }),
  };
}
