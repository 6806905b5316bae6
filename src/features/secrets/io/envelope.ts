import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import type { Envelope } from "../../../model/state/index.ts";
import { parseSealedKey } from "../../../model/state/keys/sealed-key.ts";
import type { SealedName } from "../../../model/state/keys/sealed-name.ts";
import { seal, unseal } from "../../../transport/io/pki/seal.ts";

/**
 * Envelope encryption: a secret is encrypted once with a random data key, and only that key is
 * resealed for other readers. Public keys and seeds are raw Ed25519 keys, as `seal` expects.
 */

/** A backup file is the one envelope outside of the replicated state. */
type EnvelopeName = SealedName | { readonly kind: "backup"; readonly name: "file" };

const cipherName = "aes-256-gcm";
const tagBytes = 16;
/** Each data key encrypts a single message, so a fixed nonce is safe. */
const nonce = Buffer.alloc(12);
/** Plaintext is padded to a multiple of this, to hide the length of a password. */
const blockBytes = 128;
/** Separates the plaintext from its zero padding, as in ISO/IEC 7816-4. */
const endMark = 0x80;

export function sealEnvelope(
  name: EnvelopeName,
  plain: Uint8Array,
  publicKey: Uint8Array,
): Envelope {
  const padded = Buffer.alloc((Math.floor(plain.length / blockBytes) + 1) * blockBytes);
  padded.set(plain);
  padded[plain.length] = endMark;
  const key = randomBytes(32);
  const cipher = createCipheriv(cipherName, key, nonce);
  const box = Buffer.concat([cipher.update(padded), cipher.final(), cipher.getAuthTag()]);
  return { key: sealKey(name, key, publicKey), box: box.toString("base64") };
}

/** @throws if the envelope was sealed for another key or under another name, or was altered. */
export function openEnvelope(name: EnvelopeName, { key, box }: Envelope, seed: Uint8Array): Buffer {
  const bytes = Buffer.from(box, "base64");
  const options = { authTagLength: tagBytes };
  const decipher = createDecipheriv(cipherName, unsealKey(name, key, seed), nonce, options);
  decipher.setAuthTag(bytes.subarray(-tagBytes));
  const padded = Buffer.concat([decipher.update(bytes.subarray(0, -tagBytes)), decipher.final()]);
  return padded.subarray(0, padded.lastIndexOf(endMark));
}

/** Unseals a data key with `seed` and seals it for the holder of `publicKey`. */
export function resealKey(
  name: EnvelopeName,
  key: string,
  { seed, publicKey }: { readonly seed: Uint8Array; readonly publicKey: Uint8Array },
): string {
  return sealKey(name, unsealKey(name, key, seed), publicKey);
}

function sealKey(name: EnvelopeName, key: Uint8Array, publicKey: Uint8Array): string {
  return Buffer.from(seal(publicKey, key, purposeOf(name))).toString("base64");
}

function unsealKey(name: EnvelopeName, key: string, seed: Uint8Array): Uint8Array {
  return unseal(seed, Buffer.from(parseSealedKey(key).base64, "base64"), purposeOf(name));
}

function purposeOf({ kind, name }: EnvelopeName): string {
  return `key of ${kind} ${name}`;
}
