// The fixed limits on stored objects below cluster version 8. From then on, see `../limits/`.

import { deriveFromMap } from "../../../lib/map-index.ts";
import type { ClusterState } from "../cluster-state.ts";
import {
  noObjects,
  objectsInNamespace,
  type StoredObject,
  type StoredObjects,
} from "./stored-object.ts";

const limits = {
  cluster: { count: 50_000, bytes: 64 * 2 ** 20 },
  /** One tenant must not keep the others from storing anything. */
  namespace: { count: 12_500, bytes: 16 * 2 ** 20 },
};

const totalBytes = deriveFromMap<string, StoredObject, number>(0, (previous, changes) =>
  changes.reduce((sum, { before, after }) => sum - sizeOf(before) + sizeOf(after), previous),
);

export function sizeOf(object: StoredObject | undefined): number {
  if (object === undefined) return 0;
  return object.body.length + JSON.stringify([object.labels, object.owners, object.record]).length;
}

/** Describes the limit that the cluster or the namespace exceeds, as a clause. */
export function findExceededLimit(state: ClusterState, namespace: string): string | undefined {
  const own = namespace === "" ? noObjects : objectsInNamespace(state, namespace);
  return checkLimit("namespace", own) ?? checkLimit("cluster", state.objects ?? noObjects);
}

function checkLimit(scope: keyof typeof limits, objects: StoredObjects) {
  const { count, bytes } = limits[scope];
  if (objects.size <= count && totalBytes(objects) <= bytes) return undefined;
  return `a ${scope} holds at most ${count} objects and ${bytes / 2 ** 20} MiB of them`;
}
