// The certificates that the cluster port serves and accepts. A key rotation has several CAs.

import { X509Certificate } from "node:crypto";
import {
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  type SecureContextOptions,
} from "node:tls";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import { tlsSettings } from "../mesh/data-path.ts";

type IssuerName = PeerCertificate["issuer"]["CN"];

export type NodeCertificates = {
  /** For a client that asks for no particular CA. It is from the oldest one. */
  readonly fallback: SecureContextOptions;
  readonly byServerName: ReadonlyMap<string, SecureContext>;
  readonly trustedIssuers: ReadonlySet<IssuerName>;
};

export function loadNodeCertificates(tls: ProxyConfiguration["tls"]): NodeCertificates {
  const { ca, served = [] } = tls;
  const optionsOf = ({ key, cert }: Pick<typeof tls, "key" | "cert">) => ({
    key,
    cert,
    ca,
    ...tlsSettings,
  });
  const [oldest = tls, ...newer] = served;
  const authorities = ca.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g) ?? [];
  return {
    fallback: optionsOf(oldest),
    byServerName: new Map(
      newer.map((chain) => [chain.serverName, createSecureContext(optionsOf(chain))]),
    ),
    trustedIssuers: new Set(
      authorities.map((pem) => new X509Certificate(pem).toLegacyObject().subject.CN),
    ),
  };
}
