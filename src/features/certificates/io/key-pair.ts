// Parses and validates a PEM certificate chain and its private key.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { messageOf } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import type { KeyPair } from "../types.ts";

const maxPemLength = 64 * 1024;
/** Tolerates an issuer whose clock is slightly ahead. */
const clockSkewMs = 300_000;

/** Parses a chain and key in any order, or returns why they are not valid for the host now. */
export function readKeyPair(pem: string, host: string, nowMs: number): KeyPair | string {
  if (pem.length > maxPemLength) return `it is larger than ${formatBytes(maxPemLength)}`;
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks === null) return "no PEM certificate found";
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(pem)) return "the key has a passphrase";
  const keyBlock = /-----BEGIN (\w+ )?PRIVATE KEY-----[^-]+-----END [\w ]+-----/.exec(pem)?.[0];
  if (keyBlock === undefined) return "no PEM private key found";
  try {
    const key = createPrivateKey(keyBlock);
    const all = blocks.map((block) => new X509Certificate(block));
    const leaf = all.find((each) => each.checkPrivateKey(key));
    if (leaf === undefined) return "the key does not match the certificate";
    const chainPem = [leaf, ...all.filter((each) => each !== leaf)].join("");
    const keyPem = key.export({ format: "pem", type: "pkcs8" }).toString();
    // Throws for anything that the proxy would reject, such as a short key.
    createSecureContext({ cert: chainPem, key: keyPem });
    return (
      findValidityProblem(leaf, host, nowMs) ?? {
        chainPem,
        keyPem,
        untilMs: leaf.validToDate.getTime(),
      }
    );
  } catch (error) {
    return `TLS rejects it (${messageOf(error)})`;
  }
}

function findValidityProblem(
  leaf: X509Certificate,
  host: string,
  nowMs: number,
): string | undefined {
  const { validFromDate: from, validToDate: to, subjectAltName = "no alternative name" } = leaf;
  const match = isIP(host) ? leaf.checkIP(host) : leaf.checkHost(host, { subject: "never" });
  if (match === undefined) return `the certificate is for ${subjectAltName}, not for ${host}`;
  if (to.getTime() <= nowMs) return `the certificate expired at ${to.toISOString()}`;
  if (from.getTime() > nowMs + clockSkewMs)
    return `the certificate is not valid before ${from.toISOString()}`;
  return undefined;
}
