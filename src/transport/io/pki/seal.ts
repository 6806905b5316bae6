import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
} from "node:crypto";
import { ed25519 } from "@noble/curves/ed25519.js";
import { NetworkError } from "../../errors.ts";

/**
 * Encrypts a message to the holder of an Ed25519 key, using an ephemeral X25519 key, HKDF-SHA-256
 * and AES-256-GCM. The signing keys of nodes and the cluster are converted with the birational map
 * of RFC 7748, section 4.1.
 */

const keyBytes = 32;
const tagBytes = 16;
const cipherName = "aes-256-gcm";
/** Each key encrypts only one message, so a fixed nonce is safe. */
const nonce = Buffer.alloc(12);

const privatePrefix = Buffer.from("302e020100300506032b656e04220420", "hex");
const publicPrefix = Buffer.from("302a300506032b656e032100", "hex");

/**
 * @param publicKey The recipient's raw Ed25519 key.
 * @param purpose Domain separator. {@link unseal} must be given the same one.
 */
export function seal(publicKey: Uint8Array, plain: Uint8Array, purpose: string): Uint8Array {
  const recipient = ed25519.utils.toMontgomery(publicKey);
  const ephemeral = generateKeyPairSync("x25519");
  const ephemeralRaw = exportRaw(ephemeral.publicKey);
  const shared = diffieHellman({
    privateKey: ephemeral.privateKey,
    publicKey: importPublic(recipient),
  });
  const cipher = createCipheriv(
    cipherName,
    deriveKey({ shared, ephemeralRaw, recipient, purpose }),
    nonce,
  );
  const body = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([ephemeralRaw, cipher.getAuthTag(), body]);
}

/**
 * @param seed The 32-byte seed of the Ed25519 private key.
 * @throws NetworkError `refused` if the message was not sealed to this key for this purpose.
 */
export function unseal(seed: Uint8Array, sealed: Uint8Array, purpose: string): Uint8Array {
  try {
    if (sealed.length < keyBytes + tagBytes) throw new Error("it is too short");
    const ephemeralRaw = sealed.subarray(0, keyBytes);
    const privateKey = exchangePrivateKey(seed);
    const recipient = exportRaw(createPublicKey(privateKey));
    const shared = diffieHellman({ privateKey, publicKey: importPublic(ephemeralRaw) });
    const key = deriveKey({ shared, ephemeralRaw, recipient, purpose });
    const decipher = createDecipheriv(cipherName, key, nonce);
    decipher.setAuthTag(sealed.subarray(keyBytes, keyBytes + tagBytes));
    const body = sealed.subarray(keyBytes + tagBytes);
    return Buffer.concat([decipher.update(body), decipher.final()]);
  } catch (error) {
    const message = "Cannot decrypt a sealed message: it is for another key, or was altered.";
    throw new NetworkError("refused", message, { cause: error, remoteCode: "unsealable" });
  }
}

function deriveKey(parts: {
  readonly shared: Uint8Array;
  readonly ephemeralRaw: Uint8Array;
  readonly recipient: Uint8Array;
  readonly purpose: string;
}): Uint8Array {
  const { shared, ephemeralRaw, recipient, purpose } = parts;
  const salt = Buffer.concat([ephemeralRaw, recipient]);
  return new Uint8Array(hkdfSync("sha256", shared, salt, `skein seal 1: ${purpose}`, 32));
}

function exchangePrivateKey(seed: Uint8Array): KeyObject {
  const key = Buffer.concat([privatePrefix, ed25519.utils.toMontgomerySecret(seed)]);
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
}

function importPublic(raw: Uint8Array): KeyObject {
  const key = Buffer.concat([publicPrefix, raw]);
  return createPublicKey({ key, format: "der", type: "spki" });
}

function exportRaw(publicKey: KeyObject): Uint8Array {
  return publicKey.export({ format: "der", type: "spki" }).subarray(-keyBytes);
}
