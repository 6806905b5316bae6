import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { messageOf } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import type { KeyPair } from "../parts.ts";

const maxPemLength = 64 * 1024;
/** An issuer whose clock is a little ahead has done nothing wrong. */
const leewayMs = 300_000;

/** The chain and the key in a text, in any order, or why they cannot serve that name now. */
export function readKeyPair(pem: string, host: string, nowMs: number): KeyPair | string {
  if (pem.length > maxPemLength) return `it is larger than ${formatBytes(maxPemLength)}`;
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks === null) return "there is no certificate in PEM";
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(pem)) return "the key has a passphrase";
  const keyBlock = /-----BEGIN (\w+ )?PRIVATE KEY-----[^-]+-----END [\w ]+-----/.exec(pem)?.[0];
  if (keyBlock === undefined) return "there is no private key in PEM";
  try {
    const key = createPrivateKey(keyBlock);
    const all = blocks.map((block) => new X509Certificate(block));
    const leaf = all.find((each) => each.checkPrivateKey(key));
    if (leaf === undefined) return "the key is not that of the certificate";
    const chainPem = [leaf, ...all.filter((each) => each !== leaf)].join("");
    const keyPem = key.export({ format: "pem", type: "pkcs8" }).toString();
    // What the proxy would refuse, as a key that is too short.
    createSecureContext({ cert: chainPem, key: keyPem });
    return whyUnfit(leaf, host, nowMs) ?? { chainPem, keyPem, untilMs: leaf.validToDate.getTime() };
  } catch (error) {
    return `TLS refuses it (${messageOf(error)})`;
  }
}

function whyUnfit(leaf: X509Certificate, host: string, nowMs: number): string | undefined {
  const { validFromDate: from, validToDate: to, subjectAltName = "no alternative name" } = leaf;
  const match = isIP(host) ? leaf.checkIP(host) : leaf.checkHost(host, { subject: "never" });
  if (match === undefined) return `the certificate is for ${subjectAltName}, not for ${host}`;
  if (to.getTime() <= nowMs) return `the certificate ended at ${to.toISOString()}`;
  if (from.getTime() > nowMs + leewayMs) return `the certificate begins at ${from.toISOString()}`;
  return undefined;
}
