// API objects in the replicated state, and the indexes through which planners find their records.

import type { ServiceKey } from "../../../lib/index.ts";
import { countIndex, deriveFromMap } from "../../../lib/map-index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import type { Labels } from "../../spec/pods/label-selector.ts";
import type { ObjectRecord, RecordOf, RecordType } from "./records.ts";

/** The namespace is empty for a cluster-scoped object. */
export type ObjectName = {
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
};

export type StoredObject = ObjectName & {
  readonly uid: string;
  /** Log index of the last change to the object, or to the spec or replica count of its service. */
  readonly version: number;
  /** Set while the latest writes are renewals, which backups and Git sources do not count. */
  readonly beforeRenewals?: { readonly version: number; readonly fingerprint: string };
  readonly generation: number;
  readonly createdAtMs: number;
  /** Set once deletion was requested. The object stays while something holds it. */
  readonly deletedAtMs?: number;
  readonly labels: Labels;
  /** The uids of its owners. It is deleted with the last of them. */
  readonly owners: readonly string[];
  readonly hasFinalizers: boolean;
  /** The rest of the document. Only the Kubernetes API reads it. Empty if the record says all. */
  readonly body: string;
  readonly record?: ObjectRecord;
  /** Its settings that will not work, as the leader last found them. Absent if there are none. */
  readonly problems?: readonly string[];
  /** The service that a workload compiles to. */
  readonly service?: ServiceKey;
  /** Marks a tombstone, which stays until the tasks of this removed service have exited. */
  readonly awaitedService?: ServiceKey;
};

/** Keyed by {@link objectKey}. */
export type StoredObjects = ReadonlyMap<string, StoredObject>;
export type ObjectWith<Type extends RecordType> = StoredObject & {
  readonly record: RecordOf<Type>;
};

type WithObjects = { readonly objects?: StoredObjects };

export const noObjects: StoredObjects = new Map();

export function objectKey({ kind, namespace, name }: ObjectName): string {
  return `${kind}/${namespace}/${name}`;
}

/** `Service shop/web`, for messages. */
export function describeObject({ kind, namespace, name }: ObjectName): string {
  return namespace === "" ? `${kind} ${name}` : `${kind} ${namespace}/${name}`;
}

export function findObject({ objects }: WithObjects, name: ObjectName): StoredObject | undefined {
  return objects?.get(objectKey(name));
}

/**
 * Splits the objects into persistent maps, each of which keeps its identity while its members do.
 * Their order differs between nodes, so `apply` must not depend on it.
 */
export function partitionObjects(partsOf: (object: StoredObject) => readonly string[]) {
  type Parts = ReadonlyMap<string, StoredObjects>;
  const index = deriveFromMap<string, StoredObject, Parts>(new Map(), (previous, changes) => {
    const drafts = new Map<string, ReturnType<typeof editMap<string, StoredObject>>>();
    const draftOf = (part: string) =>
      drafts.getOrInsertComputed(part, () => editMap(previous.get(part) ?? new Map()));
    for (const { key, before, after } of changes) {
      const parts = after ? partsOf(after) : [];
      for (const part of before ? partsOf(before) : [])
        if (!parts.includes(part)) draftOf(part).delete(key);
      if (after) for (const part of parts) draftOf(part).set(key, after);
    }
    const next = editMap(previous);
    for (const [part, draft] of drafts) {
      const members = draft.finish();
      if (members.size === 0) next.delete(part);
      else next.set(part, members);
    }
    return next.finish();
  });
  return ({ objects }: WithObjects, part: string): StoredObjects =>
    (objects && index(objects).get(part)) ?? noObjects;
}

export const objectsOfKind = partitionObjects(({ kind }) => [kind]);
export const objectsInNamespace = partitionObjects(({ namespace }) => [namespace]);
export const objectsWithUid = partitionObjects(({ uid }) => [uid]);
export const objectsOwnedBy = partitionObjects(({ owners }) => owners);

const namespaceCounts = countIndex(({ namespace }: StoredObject) => (namespace ? [namespace] : []));

export function namespacesWithObjects({ objects }: WithObjects): Iterable<string> {
  return objects ? namespaceCounts(objects).keys() : [];
}

const objectsByRecord = partitionObjects(({ record, namespace }) =>
  record ? [record.type, `${record.type}/${namespace}`] : [],
);

/** The objects that have a record of this type, in one namespace or in all. Cheap to diff. */
export function recordsOf<Type extends RecordType>(
  state: WithObjects,
  type: Type,
  namespace?: string,
): ReadonlyMap<string, ObjectWith<Type>> {
  const part = namespace === undefined ? type : `${type}/${namespace}`;
  return objectsByRecord(state, part) as ReadonlyMap<string, ObjectWith<Type>>;
}

export function hasRecord<Type extends RecordType>(
  object: StoredObject | undefined,
  type: Type,
): object is ObjectWith<Type> {
  return object?.record?.type === type;
}

/** The Kubernetes namespaces that always exist. */
export const builtInNamespaces: readonly string[] = ["default", "kube-public", "kube-system"];

export function findNamespaceObject(state: WithObjects, name: string): StoredObject | undefined {
  return findObject(state, { kind: "Namespace", namespace: "", name });
}

/** The labels that namespace selectors match. */
export function namespaceLabels(state: WithObjects, name: string): Labels {
  return { ...findNamespaceObject(state, name)?.labels, "kubernetes.io/metadata.name": name };
}
