// The names to which encrypted data in the replicated state is bound.

import { storedValueKinds } from "../../model/spec/storage/stored-value-spec.ts";
import type { AutomationName } from "../../model/state/automation/automation.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import { type ClusterState, type Envelope, findStoredValue } from "../../model/state/index.ts";
import type { ObjectName } from "../../model/state/objects/stored-object.ts";
import { findValueSet, type ValueSet } from "../../model/state/secrets/value-sets.ts";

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

/** The inverse of {@link secretObjectKey}. */
export function findSecretObject(state: ClusterState, sealed: SealedName): ValueSet | undefined {
  const [namespace = "", name = ""] = sealed.name.split("/");
  return sealed.kind === "Secret"
    ? findValueSet(state, { kind: "Secret", namespace, name })
    : undefined;
}

/**
 * Returns the envelopes that another node may request from a voter. Excludes the CA and ACME
 * account keys, and the credentials of automation records other than receivers.
 */
export function findShareableEnvelopes(
  state: ClusterState,
  { kind, name }: SealedName,
): readonly Envelope[] {
  if (kind === "automation") {
    return automationsOf(state, "receiver")
      .filter((receiver) => automationKey(receiver).name === name)
      .flatMap(({ credentials }) => credentials ?? []);
  }
  if (kind === "Secret") {
    // Only its key can be requested. The box may be in a blob.
    const key = findSecretObject(state, { kind, name })?.record.sealedKey;
    return key === undefined ? [] : [{ key, box: "" }];
  }
  if (kind === "certificate" || kind === "https") {
    const { hosts, tickets } = state.https ?? {};
    const held = kind === "https" ? tickets : hosts?.get(name)?.record.certificate;
    return held === undefined ? [] : [held.key];
  }
  const versions = findStoredValue(state, { kind, name })?.versions ?? [];
  return versions.flatMap(({ body }) => (body?.kind === "sealed" ? body : []));
}
