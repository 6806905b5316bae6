// Resolves the cluster-wide names of a service's networks.

import type { Attachment, NetworkSpec } from "./network-spec.ts";

/** The network of a service that lists none. */
export const usualAttachment: Attachment = { key: "default" };

/** The cluster-wide name of a network. */
export function networkName(namespace: string, { key, name }: Attachment): string {
  return name ?? `${namespace}_${key}`;
}

type Attached = { readonly namespace: string; readonly network?: NetworkSpec | undefined };

/** The names of the networks that a service is on. */
export function networksOf({ namespace, network }: Attached): ReadonlySet<string> {
  return new Set(
    (network?.attachments ?? [usualAttachment]).map((on) => networkName(namespace, on)),
  );
}
