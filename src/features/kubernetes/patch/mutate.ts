// Computes the object that a create, update or patch request asks for.

import type { Findings } from "../findings.ts";
import type { KubeObject } from "../object.ts";
import {
  decodeBodyText,
  mediaTypeOf,
  parseBody,
  undecodable,
  unsupportedMediaType,
  withType,
} from "../schema/decode.ts";
import { asObject, getOwn, parseJson } from "../schema/json.ts";
import { checkTypes } from "../schema/normalize.ts";
import { shapeOf } from "../schema/shape.ts";
import { parseYaml } from "../schema/yaml.ts";
import { StatusError } from "../status.ts";
import { applyJsonPatch, applyMergePatch } from "./json-patch.ts";
import { normalizeContent, readManagers, trackUpdate } from "./managed-fields.ts";
import { patchTypes } from "./patch-types.ts";
import { type Applier, applyConfiguration } from "./server-side-apply.ts";
import { applyStrategicPatch } from "./strategic-merge.ts";

export type Mutation = Applier & {
  readonly verb: "create" | "update" | "patch";
  readonly contentType: string;
  readonly body: Uint8Array;
  readonly fieldValidation: "Strict" | "Warn" | "Ignore";
  readonly findings: Findings;
};

const maxUnknownFields = 100;
const maxPathLength = 300;

/**
 * Returns a new, well-typed object with defaults and managed fields, and without status.
 * @throws StatusError
 */
export function mutate(mutation: Mutation): KubeObject {
  const { type, verb, contentType, body, live } = mutation;
  if (verb === "patch" && mediaTypeOf(contentType) === patchTypes.apply)
    return applyConfiguration(mutation, readConfiguration(mutation));
  const requested =
    verb === "patch"
      ? checkFields(mutation, applyPatch(mutation), invalidPatch)
      : checkFields(mutation, parseBody(type, contentType, body), invalidBody);
  const draft = normalizeContent(type, requested);
  mutation.setDefaults(draft);
  return trackUpdate(
    { ...mutation, before: live, after: normalizeContent(type, draft) },
    readManagers(requested),
  );
}

function readConfiguration(mutation: Mutation): unknown {
  const configuration = asObject(parseYaml(decodeBodyText(mutation.body)));
  if (!configuration["apiVersion"] || !configuration["kind"])
    throw invalidBody(mutation, "an applied configuration needs apiVersion and kind");
  if (getOwn(configuration["metadata"], "managedFields"))
    throw invalidBody(mutation, "remove metadata.managedFields from the applied configuration");
  return checkFields(mutation, configuration, invalidBody);
}

function applyPatch({ type, contentType, body, live }: Mutation): unknown {
  const readPatch = () => parseJson(decodeBodyText(body));
  switch (mediaTypeOf(contentType)) {
    case patchTypes.json:
      return applyJsonPatch(live ?? {}, readPatch());
    case patchTypes.merge:
      return applyMergePatch(live, readPatch());
    case patchTypes.strategic:
      return applyStrategicPatch(shapeOf(type), live, readPatch());
    default:
      throw unsupportedMediaType(contentType, Object.values(patchTypes));
  }
}

function checkFields(mutation: Mutation, value: unknown, toError: typeof invalidBody): unknown {
  const { type, fieldValidation, findings } = mutation;
  const { status: _, ...object } = withType(type, value);
  const unknown: string[] = [];
  const checked = checkTypes(shapeOf(type), object, {
    onUnknownField(path) {
      if (unknown.length < maxUnknownFields)
        unknown.push(`unknown field ${JSON.stringify(path.slice(0, maxPathLength))}`);
    },
    onMismatch(problem) {
      throw toError(mutation, problem);
    },
  });
  if (fieldValidation === "Strict" && unknown.length > 0)
    throw toError(mutation, unknown.join(", "));
  if (fieldValidation === "Warn") for (const warning of unknown) findings.warn("", warning);
  return checked;
}

function invalidBody({ type }: Mutation, problem: string): StatusError {
  return undecodable(type, problem);
}

function invalidPatch({ type }: Mutation, message: string): StatusError {
  const causes = [{ reason: "FieldValueInvalid", field: "patch", message }];
  return new StatusError("Invalid", `the patched ${type.kind} is invalid: ${message}`, { causes });
}
