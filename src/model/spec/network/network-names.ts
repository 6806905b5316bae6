// Resolves the cluster-wide names of a service's networks.

import type { NetworkAttachment, NetworkSpec } from "./network-spec.ts";

/** The network of a service that lists none. */
export const defaultAttachment: NetworkAttachment = { key: "default" };

/** The networks of every pod and frontend: one that all of them share, and their namespace's. */
export const podAttachments: readonly NetworkAttachment[] = [
  { key: "kubernetes", name: "kubernetes" },
  defaultAttachment,
];

/** The cluster-wide name of a network. */
export function networkName(namespace: string, { key, name }: NetworkAttachment): string {
  return name ?? `${namespace}_${key}`;
}

type Attached = { readonly namespace: string; readonly network?: NetworkSpec | undefined };

/** The names of the networks that a service is on. */
export function networksOf({ namespace, network }: Attached): ReadonlySet<string> {
  return new Set(
    (network?.attachments ?? [defaultAttachment]).map((attachment) =>
      networkName(namespace, attachment),
    ),
  );
}
