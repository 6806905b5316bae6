// The names to which encrypted data in the replicated state is bound.

import { storedValueKinds } from "../../model/spec/storage/stored-value-spec.ts";
import { type ClusterState, type Envelope, findStoredValue } from "../../model/state/index.ts";

/** `certificate` is the private key of a host name; `https` covers the cluster-wide TLS keys. */
export const sealedKinds = [...storedValueKinds, "certificate", "https"] as const;

/** An envelope opens only under the name that it was sealed with. */
export type SealedName = { readonly kind: (typeof sealedKinds)[number]; readonly name: string };

export const certificateKey = (host: string): SealedName => ({ kind: "certificate", name: host });
export const authorityKey: SealedName = { kind: "https", name: "authority" };
export const accountKey: SealedName = { kind: "https", name: "account" };
export const ticketKey: SealedName = { kind: "https", name: "tickets" };

/**
 * Returns the envelopes that another node may request from a voter. Excludes the CA and ACME
 * account keys.
 */
export function findShareableEnvelopes(
  state: ClusterState,
  { kind, name }: SealedName,
): readonly Envelope[] {
  if (kind === "certificate" || kind === "https") {
    const { hosts, tickets } = state.https ?? {};
    const held = kind === "https" ? tickets : hosts?.get(name)?.record.certificate;
    return held === undefined ? [] : [held.key];
  }
  const versions = findStoredValue(state, { kind, name })?.versions ?? [];
  return versions.flatMap(({ body }) => (body?.kind === "sealed" ? body : []));
}
