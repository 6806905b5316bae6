// The parts that all Kubernetes objects have in common.

import type { IPod } from "kubernetes-models/v1/Pod";

export { escapeName, kubeNodeName } from "../../model/spec/pods/escape-name.ts";

export type ObjectMeta = NonNullable<IPod["metadata"]>;

export type KubeObject = { apiVersion: string; kind: string; metadata?: ObjectMeta };

/** The group is empty for the core API. */
export type GroupVersionKind = {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
};

export function apiVersionOf({ group, version }: Omit<GroupVersionKind, "kind">): string {
  return group === "" ? version : `${group}/${version}`;
}

export function nameOf({ metadata }: KubeObject): string {
  return metadata?.name ?? "";
}

/** Empty for a cluster-scoped object. */
export function namespaceOf({ metadata }: KubeObject): string {
  return metadata?.namespace ?? "";
}

/** Returns a copy with some metadata replaced. */
export function withMetadata<T extends KubeObject>(object: T, metadata: ObjectMeta): T {
  return { ...object, metadata: { ...object.metadata, ...metadata } };
}

/** The Kubernetes version that the server and the nodes report. */
export const gitVersion = "v1.34.0+skein";
