import type { KeyObject } from "node:crypto";
import { proofText } from "../../contract/browser-session.ts";

/** How long the secrets are that are keys: 32 octets, base64url. Older ones are shorter. */
const keyLength = 43;
/** 64 octets. */
const signatureLength = 86;
/** RFC 8410: an Ed25519 private key follows. */
const privatePrefix = Buffer.from("302e020100300506032b657004220420", "hex");

type Proof = {
  readonly tokenId: string;
  /** The machine that it is for, as its certificate names it: to others it proves nothing. */
  readonly nodeId: string;
};

/**
 * Whether a token's secret is a private key, with which its holder proves that he has it. It is
 * never sent then, whatever the other side says of itself.
 */
export function isKey(secret: string): boolean {
  return secret.length === keyLength;
}

/** What the cluster keeps of such a secret, base64url. */
export function publicKeyOf(secret: string): string {
  const { createPublicKey } = process.getBuiltinModule("node:crypto");
  return createPublicKey(privateKeyOf(secret)).export({ format: "jwk" }).x ?? "";
}

/** Proves to one machine that its holder has the secret. */
export function prove(secret: string, proof: Proof): string {
  const { sign } = process.getBuiltinModule("node:crypto");
  return sign(null, textOf(proof), privateKeyOf(secret)).toString("base64url");
}

/** Stands in a proof where a machine is named. No machine is called so. */
export const forMetrics = "metrics";

/** Proves it to every machine, for its metrics alone: Prometheus sends all of them the same. */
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
