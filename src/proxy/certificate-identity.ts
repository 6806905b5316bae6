import { type NodeId, nodeId } from "../lib/index.ts";

/** The fields of a `node:tls` peer certificate that can identify a node. */
export type CertificateIdentity = {
  readonly subject?: { readonly CN?: string | readonly string[] | undefined } | undefined;
  readonly subjectaltname?: string | undefined;
};

/** Returns the URI SAN that the cluster CA puts in a node's certificate. */
export function nodeUri(node: NodeId): string {
  return `skein://node/${node}`;
}

/** Lists every node id that a certificate from the cluster CA could identify. */
export function listCertificateNodes(certificate: CertificateIdentity): readonly NodeId[] {
  const { subject, subjectaltname = "" } = certificate;
  const uris = [...subjectaltname.matchAll(/skein:\/\/node\/(\w+)/g)].map(([, id]) => id);
  return [subject?.CN ?? [], uris]
    .flat()
    .filter((name) => name !== undefined)
    .map(nodeId);
}

/**
 * Whether the certificate's URI SAN or common name identifies `node`. The caller must have verified
 * it against the cluster CA.
 */
export function isCertificateForNode(certificate: CertificateIdentity, node: NodeId): boolean {
  if (certificate.subject?.CN === node) return true;
  const names = certificate.subjectaltname ?? "";
  // Node.js quotes names that contain a separator, so such a list cannot be split safely.
  if (names.includes('"')) return false;
  return names.split(", ").includes(`URI:${nodeUri(node)}`);
}
