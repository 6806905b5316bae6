import type { Attachment, NetworkSpec } from "./network-spec.ts";

/** Where a service is that names no network. */
export const usualAttachment: Attachment = { key: "default" };

/** What the whole cluster calls a network. */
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
