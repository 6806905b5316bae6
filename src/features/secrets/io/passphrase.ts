// Derives the key pair that protects the secrets in a backup from its passphrase.

import { createPrivateKey, randomBytes, scryptSync } from "node:crypto";

/** The public parameters stored in a backup, both in base64url. */
export type PassphraseLock = { readonly salt: string; readonly publicKey: string };

/** scrypt parameters that cost 128 MiB per guess. */
const cost = { N: 2 ** 17, r: 8, p: 1, maxmem: 2 ** 28 };
/** The PKCS #8 encoding of an Ed25519 key, up to its seed. */
const privatePrefix = Buffer.from("302e020100300506032b657004220420", "hex");

/** Derives a key pair, so that a daemon can seal secrets without learning the passphrase. */
export function derivePassphraseKeys(
  passphrase: string,
  salt: string = randomBytes(16).toString("base64url"),
): { readonly lock: PassphraseLock; readonly seed: Uint8Array } {
  const seed = scryptSync(passphrase.normalize("NFC"), Buffer.from(salt, "base64url"), 32, cost);
  return keysFromSeed(seed, salt);
}

/** A random key pair, for a backup that is encrypted as a whole and so can contain its seed. */
export function generateBackupKeys() {
  return keysFromSeed(randomBytes(32), "");
}

function keysFromSeed(seed: Buffer, salt: string) {
  const key = Buffer.concat([privatePrefix, seed]);
  const { x = "" } = createPrivateKey({ key, format: "der", type: "pkcs8" }).export({
    format: "jwk",
  });
  return { lock: { salt, publicKey: x }, seed };
}
