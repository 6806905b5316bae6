// Makes the cluster's CA certificate usable regardless of clock errors.

import { X509Certificate } from "node:crypto";

/** The DER tags of UTCTime and GeneralizedTime, with the widest validity for each. */
const spans: Readonly<Record<number, readonly [from: string, until: string]>> = {
  23: ["700101000000Z", "491231235959Z"],
  24: ["19700101000000Z", "99991231235959Z"],
};
/** Fields before the validity: version, serial number, algorithm and issuer. */
const fieldsBefore = 4;

/**
 * Widens the validity of a CA certificate, whose dates came from the first node's clock. A trust
 * anchor is only a name and a key (RFC 5280 §6.1.1), and TLS does not verify its signature, so it
 * need not be signed again.
 */
export function toTrustAnchor(caPem: string): string {
  const der = Buffer.from(new X509Certificate(caPem).raw);
  const certificate = readElement(der, 0);
  let { contentAt } = readElement(der, certificate.contentAt);
  for (let field = 0; field < fieldsBefore; field += 1)
    contentAt = readElement(der, contentAt).endsAt;
  const validity = readElement(der, contentAt);
  const from = readElement(der, validity.contentAt);
  const until = readElement(der, from.endsAt);
  for (const [index, { tag, contentAt: at }] of [from, until].entries()) {
    der.write(spans[tag]?.[index] ?? "", at, "latin1");
  }
  const lines = der.toString("base64").match(/.{1,64}/g) ?? [];
  return `-----BEGIN CERTIFICATE-----\n${lines.join("\n")}\n-----END CERTIFICATE-----\n`;
}

type DerElement = { readonly tag: number; readonly contentAt: number; readonly endsAt: number };

function readElement(der: Buffer, at: number): DerElement {
  const tag = der.readUInt8(at);
  const first = der.readUInt8(at + 1);
  // Long form: the low bits of the first byte give the number of length bytes.
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const length = lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes);
  const contentAt = at + 2 + lengthBytes;
  return { tag, contentAt, endsAt: contentAt + length };
}
