// Finds what is sealed under a name.

import { automationsOf } from "../../model/state/automation/records.ts";
import { type ClusterState, type Envelope, findStoredValue } from "../../model/state/index.ts";
import { automationKey, type SealedName } from "../../model/state/keys/sealed-name.ts";
import { findValueSet, type ValueSet } from "../../model/state/secrets/value-sets.ts";

/** The inverse of `secretObjectKey`. */
export function findSecretObject(state: ClusterState, sealed: SealedName): ValueSet | undefined {
  const [namespace = "", name = ""] = sealed.name.split("/");
  return sealed.kind === "Secret"
    ? findValueSet(state, { kind: "Secret", namespace, name })
    : undefined;
}

/**
 * Returns the envelopes that another node may request from a voter. Excludes the CA and ACME
 * account keys, and the credentials of automation records other than receivers and settings.
 */
export function findShareableEnvelopes(
  state: ClusterState,
  { kind, name }: SealedName,
): readonly Envelope[] {
  if (kind === "automation") {
    return [...automationsOf(state, "receiver"), ...automationsOf(state, "settings")]
      .filter((record) => automationKey(record).name === name)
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
  const bodies = versions.flatMap(({ body }) => (body?.kind === "sealed" ? body : []));
  // No task needs a fingerprint, so another node can only have it compared.
  return [...bodies, ...versions.flatMap(({ fingerprint }) => fingerprint ?? [])];
}
