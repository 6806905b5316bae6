import { generateKeyPairSync, randomBytes } from "node:crypto";
import type { CertificateCrypto } from "../types.ts";
import { readKeyPair } from "./key-pair.ts";

const x509 = () => import("./x509.ts");

/** Generates keys and certificates. The X.509 library is large, so it is loaded on first use. */
export const certificateCrypto: CertificateCrypto = {
  newKey,
  newTicketKey: () => randomBytes(48).toString("base64"),
  newAuthority: async (clusterId) => (await x509()).createRoot(clusterId, newKey()),
  sign: async (authority, host, nowMs) =>
    (await x509()).createLeaf(authority, { host, nowMs, keyPem: newKey() }),
  read: readKeyPair,
};

/**
 * Creates a TLS-ALPN-01 challenge certificate. Its key proves nothing, so each node generates its
 * own.
 */
export async function challengeCertificate(name: string, keyAuthorization: string) {
  const keyPem = newKey();
  return {
    name,
    keyPem,
    chainPem: await (await x509()).createAlpnCertificate(name, keyAuthorization, keyPem),
  };
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return privateKey.export({ format: "pem", type: "pkcs8" }).toString();
}
