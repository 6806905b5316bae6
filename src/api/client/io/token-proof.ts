// Proof of possession for API tokens: the client signs with the token's Ed25519 key instead of
// sending it.

import type { KeyObject } from "node:crypto";
import { tokenProofPayload } from "../../contract/browser-session.ts";

/** Length of a secret that is a private key: 32 bytes in base64url. Legacy secrets are shorter. */
const keyLength = 43;
/** 64 bytes in base64url. */
const signatureLength = 86;
/** The PKCS #8 header of an Ed25519 private key (RFC 8410). */
const pkcs8Prefix = Buffer.from("302e020100300506032b657004220420", "hex");

type Proof = {
  readonly tokenId: string;
  /** The recipient, as named in its certificate. Other nodes reject the proof. */
  readonly nodeId: string;
};

/**
 * Whether a token's secret is a private key. Such a secret is never sent, whatever the server
 * claims about itself.
 */
export function isSigningSecret(secret: string): boolean {
  return secret.length === keyLength;
}

/** Returns the public key that the cluster stores for the secret, in base64url. */
export function deriveTokenPublicKey(secret: string): string {
  const { createPublicKey } = process.getBuiltinModule("node:crypto");
  return createPublicKey(importPrivateKey(secret)).export({ format: "jwk" }).x ?? "";
}

/** Signs a proof of possession for one node. */
export function signTokenProof(secret: string, proof: Proof): string {
  const { sign } = process.getBuiltinModule("node:crypto");
  return sign(null, encodeProof(proof), importPrivateKey(secret)).toString("base64url");
}

/** Replaces the node id in a proof for the metrics endpoint. No node has this id. */
export const metricsProofAudience = "metrics";

/**
 * Signs a proof that every node accepts, but only for metrics: Prometheus sends the same credential
 * to all targets.
 */
export function signMetricsProof(secret: string, tokenId: string): string {
  return signTokenProof(secret, { tokenId, nodeId: metricsProofAudience });
}

export function verifyTokenProof(publicKey: string, proof: Proof, signature: string): boolean {
  if (signature.length !== signatureLength) return false;
  const { createPublicKey, verify } = process.getBuiltinModule("node:crypto");
  const key = createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x: publicKey }, format: "jwk" });
  return verify(null, encodeProof(proof), key, Buffer.from(signature, "base64url"));
}

function importPrivateKey(secret: string): KeyObject {
  const { createPrivateKey } = process.getBuiltinModule("node:crypto");
  const key = Buffer.concat([pkcs8Prefix, Buffer.from(secret, "base64url")]);
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
}

function encodeProof({ tokenId, nodeId }: Proof): Buffer {
  return Buffer.from(tokenProofPayload(tokenId, nodeId));
}
