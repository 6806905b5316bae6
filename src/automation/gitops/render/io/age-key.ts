// The cluster's age key, and the keys that are derived from it for each namespace.

import { createHmac, hash, randomBytes } from "node:crypto";
import { x25519 } from "@noble/curves/ed25519.js";
import { bech32 } from "@scure/base";
import type { AutomationCredentials } from "../../../../features/secrets/io/automation-credentials.ts";
import { type Abortable, CodedError } from "../../../../lib/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { findAgeKeyRecords, serialOf } from "../../age-key-records.ts";
import { RenderError } from "../rendered.ts";

const firstRecord = { kind: "ageKey", name: "cluster" } as const;

export type ClusterAgeKeys = {
  /** The identity to which new files are encrypted. */
  readonly ageKey: string;
  /** Replaced identities, which decrypt until they are retired. */
  readonly oldAgeKeys?: readonly string[];
  /** See {@link digestKeyOf}. Absent until the first key is replaced. */
  readonly digestKey?: string | undefined;
};

type KeyStore = Pick<NodeContext, "state" | "submit">;

/** Returns the cluster's age identities, and creates one on first use. Works only on a voter. */
export async function loadAgeKeys(
  { state, submit }: KeyStore,
  credentials: AutomationCredentials,
  { signal }: Abortable,
): Promise<ClusterAgeKeys & { readonly serial: number }> {
  if (findAgeKeyRecords(state.get()).current === undefined) {
    const sealed = credentials.seal(firstRecord, { identity: generateAgeKey() });
    const record = { ...firstRecord, spec: {}, credentials: sealed };
    // Of concurrent callers one wins, and all read its key.
    await submit({ kind: "put_automation", record, expectedVersion: 0 }, { signal });
  }
  const { current, old } = findAgeKeyRecords(state.get());
  const { identity, digestKey } = current ? credentials.open(current) : {};
  if (current === undefined || identity === undefined)
    throw new RenderError("unavailable", "Cannot create the cluster's age key. Try again.");
  const oldAgeKeys = old.flatMap((record) => credentials.open(record)["identity"] ?? []);
  return { ageKey: identity, oldAgeKeys, digestKey, serial: serialOf(current) };
}

/** Generates the record of the key that replaces the current one. The caller commits it. */
export async function sealNextAgeKey(
  store: KeyStore,
  credentials: AutomationCredentials,
  options: Abortable,
) {
  const keys = await loadAgeKeys(store, credentials, options);
  const serial = keys.serial + 1;
  const name = `${firstRecord.name}-${serial}`;
  const identity = generateAgeKey();
  const secrets = { identity, digestKey: digestKeyOf(keys) };
  return {
    name,
    spec: { serial },
    credentials: credentials.seal({ kind: "ageKey", name }, secrets),
    recipient: toRecipient(identity),
  };
}

/**
 * Returns the HMAC key of the digests in an inventory, in hex. It never changes, or every source
 * would build its images and run its jobs again. Earlier releases used the first identity itself.
 * That gives the same digests as its hash, because HMAC hashes a key of more than 64 bytes.
 */
export function digestKeyOf({ ageKey, digestKey }: ClusterAgeKeys): string {
  return digestKey ?? hash("sha256", ageKey);
}

export function generateAgeKey(): string {
  return encodeIdentity(randomBytes(32));
}

export function deriveNamespaceKey(ageKey: string, namespace: string): string {
  return encodeIdentity(createHmac("sha256", ageKey).update(`namespace/${namespace}`).digest());
}

/** Every source can decrypt a file for `cluster`, but only one a file for `namespace`. */
export function ageRecipients(ageKey: string, namespace?: string) {
  return {
    cluster: toRecipient(ageKey),
    namespace: namespace && toRecipient(deriveNamespaceKey(ageKey, namespace)),
  };
}

/** Reads the identities of a key file, as `age-keygen` writes it. An error quotes none of it. */
export function parseAgeKeys(text = ""): readonly string[] {
  return text.split("\n").flatMap((raw, index) => {
    const line = raw.trim();
    if (line === "" || line.startsWith("#")) return [];
    if (/^AGE-SECRET-KEY-1\w{58}$/.test(line) && bech32.decodeUnsafe(line)) return line;
    throw new CodedError(
      "usage",
      `Line ${index + 1} of the age key file is not a private X25519 key. Give a file with lines that start with AGE-SECRET-KEY-1, without a passphrase.`,
    );
  });
}

function encodeIdentity(secret: Uint8Array): string {
  return bech32.encodeFromBytes("age-secret-key-", secret).toUpperCase();
}

export function toRecipient(identity: string): string {
  return bech32.encodeFromBytes("age", x25519.getPublicKey(bech32.decodeToBytes(identity).bytes));
}
