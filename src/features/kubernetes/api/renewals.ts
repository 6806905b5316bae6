// Recognizes the writes that only extend a lock.

import type { ILease } from "kubernetes-models/coordination.k8s.io/v1/Lease";
import type { ObjectRecord } from "../../../model/state/objects/records.ts";
import type { StoredObject } from "../../../model/state/objects/stored-object.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import type { KubeObject } from "../object.ts";
import type { Entry } from "../projection/kind-cache.ts";
import type { Caller } from "../resource.ts";

/** The pod that wrote a version of an object. A pod always writes through its own node. */
const podAuthors = new WeakMap<StoredObject, string>();

export function rememberAuthor(stored: StoredObject, { pod, author }: Caller): void {
  if (pod) podAuthors.set(stored, author);
}

type Update = { readonly object: KubeObject; readonly record: ObjectRecord | undefined };

/**
 * For a Lease, only `renewTime` may change. Locks in the annotations of a ConfigMap have no common
 * format, so any of their values may, if the same pod wrote the previous version. The audit log
 * thus always names the last writer.
 */
export function isRenewingWrite({ author }: Caller, current: Entry, next: Update): boolean {
  const { object, stored } = current;
  if (stored?.kind === "Lease")
    return sameValue(withoutRenewTime(object), withoutRenewTime(next.object));
  if (stored?.kind !== "ConfigMap" || podAuthors.get(stored) !== author) return false;
  // Nodes must notice a new blob, to replicate it.
  if (next.record?.type !== "values" || typeof next.record.content !== "string") return false;
  return sameValue(withoutAnnotationValues(object), withoutAnnotationValues(next.object));
}

function withoutRenewTime({ metadata, spec }: KubeObject & Pick<ILease, "spec">) {
  return [
    { ...metadata, managedFields: undefined },
    { ...spec, renewTime: undefined },
  ];
}

function withoutAnnotationValues({ metadata, ...content }: KubeObject) {
  const annotations = Object.keys(metadata?.annotations ?? {}).sort();
  return [{ ...metadata, managedFields: undefined, annotations }, content];
}
