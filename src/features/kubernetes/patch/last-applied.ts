// Lets `kubectl apply --server-side` take over from client-side apply, and hand back to it.

import type { KubeObject } from "../object.ts";
import { isObject, parseJson } from "../schema/json.ts";
import { checkTypes } from "../schema/normalize.ts";
import type { Struct } from "../schema/shape.ts";
import { StatusError } from "../status.ts";
import { difference, type FieldSet, union } from "./field-set.ts";
import { appliedFields, diffFields } from "./object-fields.ts";

const annotation = "kubectl.kubernetes.io/last-applied-configuration";
const maxAnnotationsLength = 256 * 1024;

/** The fields that still have the value of the last client-side apply. */
export function findClientAppliedFields(shape: Struct, live: KubeObject): FieldSet {
  try {
    const applied = checkTypes(shape, parseJson(live.metadata?.annotations?.[annotation] ?? "{}"), {
      onUnknownField: () => undefined,
      onMismatch(problem) {
        throw new StatusError("BadRequest", problem);
      },
    });
    const { written, removed } = diffFields(shape, applied, live);
    return difference(appliedFields(shape, applied), union(written, removed));
  } catch (error) {
    if (error instanceof StatusError) return undefined;
    throw error;
  }
}

/** Updates the annotation in place, if the object has it. It is dropped when it no longer fits. */
export function refreshLastApplied({ metadata }: KubeObject, configuration: unknown): void {
  const annotations = metadata?.annotations;
  if (!annotations?.[annotation]) return;
  const text = JSON.stringify(configuration, (key, value) => {
    if (key === annotation) return undefined;
    if (!isObject(value)) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
  annotations[annotation] = `${text}\n`;
  if (Object.entries(annotations).flat().join("").length > maxAnnotationsLength)
    delete annotations[annotation];
}
