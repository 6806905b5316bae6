// Request bodies to objects.

import { decodeText } from "../../../lib/text.ts";
import { apiVersionOf, type GroupVersionKind, type KubeObject } from "../object.ts";
import { StatusError } from "../status.ts";
import { isObject, type JsonObject, parseJson } from "./json.ts";
import { checkTypes, normalize } from "./normalize.ts";
import { parseProtobuf } from "./protobuf.ts";
import { shapeOf } from "./shape.ts";
import { parseYaml } from "./yaml.ts";

/** Decodes a body that is not stored, such as `DeleteOptions`. Unknown fields are dropped. */
export function decodeBody(
  type: GroupVersionKind,
  contentType: string,
  bytes: Uint8Array,
): KubeObject {
  const shape = shapeOf(type);
  const checked = checkTypes(shape, withType(type, parseBody(type, contentType, bytes)), {
    onUnknownField: () => undefined,
    onMismatch(problem) {
      throw undecodable(type, problem);
    },
  });
  return normalize(shape, checked) as KubeObject;
}

export function parseBody(type: GroupVersionKind, contentType: string, bytes: Uint8Array): unknown {
  const shape = shapeOf(type);
  const mediaType = mediaTypeOf(contentType) || "application/json";
  if (mediaType === "application/json") return parseJson(decodeBodyText(bytes));
  if (mediaType === "application/yaml") return parseYaml(decodeBodyText(bytes));
  if (
    mediaType === "application/vnd.kubernetes.protobuf" &&
    shape.fields.values().some(({ proto }) => proto)
  )
    return parseProtobuf(shape, bytes);
  throw unsupportedMediaType(mediaType, ["application/json", "application/yaml"]);
}

export function decodeBodyText(bytes: Uint8Array): string {
  return decodeText(bytes, "the body", {
    toError: (message) => new StatusError("BadRequest", message),
  });
}

/** Checks `apiVersion` and `kind`, and fills them in where they are absent. */
export function withType(type: GroupVersionKind, value: unknown): JsonObject {
  if (!isObject(value)) throw undecodable(type, "the body must be an object");
  const expected = { apiVersion: apiVersionOf(type), kind: type.kind };
  for (const [field, name] of Object.entries(expected)) {
    // Every group has DeleteOptions, and clients still send the Eviction of policy/v1beta1.
    if (field === "apiVersion" && ["DeleteOptions", "Eviction"].includes(type.kind)) continue;
    if (value[field] && value[field] !== name)
      throw undecodable(type, `${field} must be "${name}" at this URL`);
  }
  return { ...value, ...expected };
}

export function mediaTypeOf(contentType: string): string {
  return contentType.replace(/;.*/, "").trim().toLowerCase();
}

export function undecodable({ kind }: GroupVersionKind, problem: string): StatusError {
  return new StatusError("BadRequest", `cannot decode the ${kind}: ${problem}`);
}

export function unsupportedMediaType(mediaType: string, supported: readonly string[]): StatusError {
  const message = `the content type "${mediaType}" is not supported here: use one of ${supported.join(", ")}`;
  return new StatusError("UnsupportedMediaType", message);
}
