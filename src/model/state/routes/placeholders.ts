// A placeholder is an object that keeps closed what a refused or removed object would restrict.

import type { ClusterState } from "../cluster-state.ts";
import { findObject, type ObjectName, type StoredObject } from "../objects/stored-object.ts";

/** Its value is a {@link PlaceholderCause}. */
export const placeholderLabel = "skein.internal/placeholder";

export type PlaceholderCause = "refused" | "removed";

const suffix = ".closed";
const maxNameLength = 253;

/** An Ingress stands in for an HTTPRoute too, since it needs no Gateway. */
export function placeholderNameOf({ kind, namespace, name }: ObjectName): ObjectName {
  return {
    kind: kind === "Gateway" ? kind : "Ingress",
    namespace,
    name: name.slice(0, maxNameLength - suffix.length) + suffix,
  };
}

export function isPlaceholder(object: Pick<StoredObject, "labels"> | undefined): boolean {
  return object?.labels[placeholderLabel] !== undefined;
}

export function hasPlaceholder(state: ClusterState, name: ObjectName): boolean {
  return isPlaceholder(findObject(state, placeholderNameOf(name)));
}
