// The parts that all Kubernetes objects have in common.

import type { IPod } from "kubernetes-models/v1/Pod";
import { hashText } from "../../lib/text-hash.ts";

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

/** The name under which a native namespace or service appears. A DNS label stays as it is. */
export function escapeName(name: string): string {
  if (/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(name)) return name;
  const legal = name.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-");
  return `${legal.slice(0, 54).replaceAll(/^-|-$/g, "") || "x"}-${hashText(name, 8)}`;
}

/** The name under which a node appears. Unlike other names, it may contain dots. */
export function kubeNodeName(name: string): string {
  const isSubdomain =
    name.length <= 253 && name.split(".").every((part) => escapeName(part) === part);
  return isSubdomain ? name : escapeName(name);
}

/** Returns a copy with some metadata replaced. */
export function withMetadata<T extends KubeObject>(object: T, metadata: ObjectMeta): T {
  return { ...object, metadata: { ...object.metadata, ...metadata } };
}
