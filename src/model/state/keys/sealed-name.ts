// The names to which encrypted data in the replicated state is bound.

import { storedValueKinds } from "../../spec/storage/stored-value-spec.ts";
import type { AutomationName } from "../automation/automation.ts";
import type { ObjectName } from "../objects/stored-object.ts";

/**
 * `certificate` is the private key of a host name, and `https` covers the cluster-wide TLS keys.
 * `Secret` is an API object: the only kind that clients can read back.
 */
export const sealedKinds = [
  ...storedValueKinds,
  "certificate",
  "https",
  "Secret",
  "automation",
] as const;

/** An envelope opens only under the name that it was sealed with. */
export type SealedName = { readonly kind: (typeof sealedKinds)[number]; readonly name: string };

export const certificateKey = (host: string): SealedName => ({ kind: "certificate", name: host });
export const authorityKey: SealedName = { kind: "https", name: "authority" };
export const accountKey: SealedName = { kind: "https", name: "account" };
export const ticketKey: SealedName = { kind: "https", name: "tickets" };

export function automationKey({ kind, name }: AutomationName): SealedName {
  return { kind: "automation", name: `${kind}/${name}` };
}

export function secretObjectKey({ namespace, name }: ObjectName): SealedName {
  return { kind: "Secret", name: `${namespace}/${name}` };
}
