/**
 * Branded identifier types, which the compiler keeps apart. This module has the only casts to them.
 */

declare const brand: unique symbol;
type Brand<Name extends string> = string & { readonly [brand]: Name };

/** A node's identity: the libp2p peer id of its Ed25519 key, such as `12D3KooW…`. */
export type NodeId = Brand<"NodeId">;

/** Identifies one replica of one revision on one node: 12 characters of lower-case base32. */
export type TaskId = Brand<"TaskId">;

/** `namespace/name` of a service; unique in the cluster. */
export type ServiceKey = Brand<"ServiceKey">;

export function nodeId(text: string): NodeId {
  return text as NodeId;
}

export function taskId(text: string): TaskId {
  return text as TaskId;
}

export function serviceKey(namespace: string, name: string): ServiceKey {
  return `${namespace}/${name}` as ServiceKey;
}

export function splitServiceKey(key: ServiceKey): {
  readonly namespace: string;
  readonly name: string;
} {
  const slash = key.indexOf("/");
  return { namespace: key.slice(0, slash), name: key.slice(slash + 1) };
}
