// Creates the X.509 certificates of the cluster's CA and its nodes.

import "./reflect-metadata.ts";
import { createPrivateKey, createPublicKey, KeyObject, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";
import type { NodeId } from "../../../lib/index.ts";

x509.cryptoProvider.set(webcrypto as Crypto);

const signing = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

/**
 * Certificates are valid from the epoch, because clocks are often wrong just after boot. Only
 * expiry limits them.
 */
const notBefore = new Date(0);
/** No well-defined expiry (RFC 5280 §4.1.2.5). Tokens pin the CA, so it cannot be renewed. */
const noExpiry = new Date(Date.UTC(9999, 11, 31, 23, 59, 59));

/** Creates a P-256 key and a self-signed CA certificate (RFC 5280). */
export async function createAuthority(name: string): Promise<{
  readonly caPem: string;
  readonly caKeyPem: string;
}> {
  const keys = await webcrypto.subtle.generateKey(signing, true, ["sign", "verify"]);
  return { caPem: await selfSign(name, keys), caKeyPem: exportPem(keys.privateKey) };
}

/**
 * Returns the CA's certificate with a subject key identifier, which strict clients require. A CA from
 * before 0.4 has none, and tokens pin its bytes, so it gets a second certificate for the same key.
 */
export async function withKeyIdentifier(authority: {
  readonly caPem: string;
  readonly caKeyPem: string;
}): Promise<string> {
  const certificate = new x509.X509Certificate(authority.caPem);
  if (certificate.getExtension(x509.SubjectKeyIdentifierExtension)) return authority.caPem;
  return await selfSign(certificate.subject, importKeyPair(authority.caKeyPem));
}

async function selfSign(name: string, keys: webcrypto.CryptoKeyPair): Promise<string> {
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: randomSerial(),
    name,
    notBefore,
    notAfter: noExpiry,
    keys,
    signingAlgorithm: signing,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return certificate.toString("pem");
}

/** Creates a node's PEM certificate for TLS client and server use, valid only for its own names. */
export async function createNodeCertificate(options: {
  readonly caPem: string;
  readonly caKeyPem: string;
  readonly publicKeyPem: string;
  readonly nodeId: NodeId;
  /** Host names and IP addresses. */
  readonly hosts: readonly string[];
  readonly untilMs: number;
}): Promise<string> {
  const caKeys = importKeyPair(options.caKeyPem);
  const publicKey = importPublicKey(options.publicKeyPem);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomSerial(),
    subject: `CN=${options.nodeId}`,
    issuer: new x509.X509Certificate(options.caPem).subject,
    notBefore,
    notAfter: new Date(options.untilMs),
    publicKey,
    signingKey: caKeys.privateKey,
    signingAlgorithm: signing,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([
        x509.ExtendedKeyUsage.serverAuth,
        x509.ExtendedKeyUsage.clientAuth,
      ]),
      new x509.SubjectAlternativeNameExtension([
        { type: "url", value: `skein://node/${options.nodeId}` },
        ...options.hosts.map((value) => ({ type: isIP(value) ? "ip" : "dns", value }) as const),
      ]),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(caKeys.publicKey),
    ],
  });
  return certificate.toString("pem");
}

/**
 * Creates a server certificate, and a CA that can sign no other because its key is discarded. Both
 * have the key identifiers that strict clients, such as Python's, require.
 */
export async function createServerChain(server: {
  readonly names: readonly string[];
  readonly address: string;
}) {
  const generate = () => webcrypto.subtle.generateKey(signing, true, ["sign", "verify"]);
  const [caKeys, keys] = [await generate(), await generate()];
  const issuer = "CN=Skein node CA";
  const issue = async (
    subject: string,
    publicKey: webcrypto.CryptoKey,
    extensions: x509.Extension[],
  ) => {
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: randomSerial(),
      subject,
      issuer,
      notBefore,
      notAfter: noExpiry,
      publicKey,
      signingKey: caKeys.privateKey,
      signingAlgorithm: signing,
      extensions: [
        ...extensions,
        await x509.SubjectKeyIdentifierExtension.create(publicKey),
        await x509.AuthorityKeyIdentifierExtension.create(caKeys.publicKey),
      ],
    });
    return `${certificate.toString("pem")}\n`;
  };
  const ca = await issue(issuer, caKeys.publicKey, [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
  ]);
  const cert = await issue(`CN=${server.names[0]}`, keys.publicKey, [
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
    new x509.SubjectAlternativeNameExtension([
      ...server.names.map((value) => ({ type: "dns", value }) as const),
      { type: "ip", value: server.address },
    ]),
  ]);
  return { ca, cert, key: exportPem(keys.privateKey) };
}

function importKeyPair(privateKeyPem: string) {
  const privateKey = createPrivateKey(privateKeyPem).toCryptoKey(signing, false, ["sign"]);
  return { privateKey, publicKey: importPublicKey(privateKeyPem) };
}

function importPublicKey(pem: string) {
  return createPublicKey(pem).toCryptoKey(signing, true, ["verify"]);
}

function exportPem(key: webcrypto.CryptoKey): string {
  return KeyObject.from(key).export({ format: "pem", type: "pkcs8" }).toString();
}

function randomSerial(): string {
  const bytes = webcrypto.getRandomValues(new Uint8Array(16));
  return `01${Buffer.from(bytes).toString("hex")}`;
}
