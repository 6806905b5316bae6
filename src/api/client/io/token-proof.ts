// Proof of possession for API tokens: the client signs with the token's Ed25519 key instead of
// sending it.

import type { KeyObject } from "node:crypto";
import { proofText } from "../../contract/browser-session.ts";

/** Length of a secret that is a private key: 32 bytes in base64url. Legacy secrets are shorter. */
const keyLength = 43;
/** 64 bytes in base64url. */
const signatureLength = 86;
/** The PKCS #8 header of an Ed25519 private key (RFC 8410). */
const privatePrefix = Buffer.from("302e020100300506032b657004220420", "hex");

type Proof = {
  readonly tokenId: string;
  /** The recipient, as named in its certificate. Other nodes reject the proof. */
  readonly nodeId: string;
};

/**
 * Whether a token's secret is a private key. Such a secret is never sent, whatever the server
 * claims about itself.
 */
export function isKey(secret: string): boolean {
  return secret.length === keyLength;
}

/** Returns the public key that the cluster stores for the secret, in base64url. */
export function publicKeyOf(secret: string): string {
  const { createPublicKey } = process.getBuiltinModule("node:crypto");
  return createPublicKey(privateKeyOf(secret)).export({ format: "jwk" }).x ?? "";
}

/** Signs a proof of possession for one node. */
export function prove(secret: string, proof: Proof): string {
  const { sign } = process.getBuiltinModule("node:crypto");
  return sign(null, textOf(proof), privateKeyOf(secret)).toString("base64url");
}

/** Replaces the node id in a proof for the metrics endpoint. No node has this id. */
export const forMetrics = "metrics";

/**
 * Signs a proof that every node accepts, but only for metrics: Prometheus sends the same credential
 * to all targets.
 */
export function proveForMetrics(secret: string, tokenId: string): string {
  return prove(secret, { tokenId, nodeId: forMetrics });
}

export function isProved(publicKey: string, proof: Proof, signature: string): boolean {
  if (signature.length !== signatureLength) return false;
  const { createPublicKey, verify } = process.getBuiltinModule("node:crypto");
  const key = createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x: publicKey }, format: "jwk" });
  return verify(null, textOf(proof), key, Buffer.from(signature, "base64url"));
}

function privateKeyOf(secret: string): KeyObject {
  const { createPrivateKey } = process.getBuiltinModule("node:crypto");
  const key = Buffer.concat([privatePrefix, Buffer.from(secret, "base64url")]);
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
}

function textOf({ tokenId, nodeId }: Proof): Buffer {
  return Buffer.from(proofText(tokenId, nodeId));
}
