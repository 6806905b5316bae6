// The roots that a node trusts. A root is one generation of the cluster key and the CA. There are
// several during a key rotation, and the node has certificates from each.

import { createPrivateKey, sign, verify } from "node:crypto";
import type { ClusterKey } from "./cluster-key.ts";
import {
  type Credentials,
  generateRoot,
  importClusterPublicKey,
  maxEndorsements,
  type NodeCertificates,
  type Root,
  type StoredRoot,
} from "./credentials.ts";

/** Creates the next generation of the cluster key and the CA. */
export async function createTrustRoot(options: {
  readonly clusterId: string;
  readonly generation: number;
  /** The active root. */
  readonly signer: Pick<Root, "clusterPublicKey" | "endorsements"> &
    Pick<ClusterKey, "clusterKeyPem">;
}): Promise<{ readonly root: Root; readonly key: ClusterKey }> {
  const { clusterId, generation, signer } = options;
  // Proxies tell the CAs apart by name.
  const name = `CN=skein cluster ${clusterId} key ${generation}`;
  const { clusterPublicKey, caPem, ...key } = await generateRoot(name);
  const signingKey = createPrivateKey(signer.clusterKeyPem);
  const signature = sign(null, endorsedBytes(clusterPublicKey), signingKey).toString("base64url");
  const endorsement = `${signer.clusterPublicKey}.${clusterPublicKey}.${signature}`;
  const endorsements = [...(signer.endorsements ?? []), endorsement].slice(-maxEndorsements);
  return { root: { generation, clusterPublicKey, caPem, endorsements }, key };
}

/**
 * Lists the keys whose membership certificates admit a peer: the trusted ones, and the successors
 * that they have endorsed. A node that missed a rotation thus admits a leader that joined since.
 */
export function listAdmittingKeys(
  credentials: Credentials,
  endorsements: readonly string[],
): readonly string[] {
  const keys = listRoots(credentials).map((root) => root.clusterPublicKey);
  for (const endorsement of endorsements) {
    const [signer = "", successor = "", signature = ""] = endorsement.split(".");
    if (!keys.includes(signer) || keys.includes(successor)) continue;
    const signerKey = importClusterPublicKey(signer);
    if (verify(null, endorsedBytes(successor), signerKey, Buffer.from(signature, "base64url")))
      keys.push(successor);
  }
  return keys;
}

function endorsedBytes(clusterPublicKey: string): Uint8Array {
  return Buffer.from(`skein-successor 1\n${clusterPublicKey}`);
}

export type CertifiedRoot = Root & { readonly certificates: NodeCertificates };

/** The root whose certificates the node presents to its peers. */
export function issuerOf(credentials: Credentials): CertifiedRoot {
  const { generation = 0, clusterPublicKey, caPem, endorsements } = credentials;
  const { membership, tlsKeyPem, tlsCertificatePem, clientCaPem } = credentials;
  const certificates = { membership, tlsKeyPem, tlsCertificatePem, clientCaPem };
  return { generation, clusterPublicKey, caPem, endorsements, certificates };
}

/** Oldest first. */
export function listRoots(credentials: Credentials): readonly StoredRoot[] {
  const roots = [issuerOf(credentials), ...(credentials.otherRoots ?? [])];
  return roots.sort((a, b) => a.generation - b.generation);
}

/** The roots that the node has certificates from, oldest first. */
export function listCertifiedRoots(credentials: Credentials): readonly CertifiedRoot[] {
  return listRoots(credentials).filter(isCertified);
}

function isCertified(root: StoredRoot): root is CertifiedRoot {
  return root.certificates !== undefined;
}

/** Replaces the node's certificates from one root. */
export function withCertificates(
  credentials: Credentials,
  generation: number,
  certificates: NodeCertificates,
): Credentials {
  if (generation === issuerOf(credentials).generation)
    return { ...credentials, clientCaPem: undefined, ...certificates };
  const otherRoots = credentials.otherRoots?.map((root) =>
    root.generation === generation ? { ...root, certificates } : root,
  );
  return { ...credentials, otherRoots };
}

/** The roots in the replicated state. */
export type DesiredRoots = {
  readonly version: number;
  readonly roots: readonly Root[];
  readonly activeGeneration: number;
};

/**
 * Trusts the desired roots and no others, except that the node keeps its issuer until it has
 * certificates from the active root. Returns the same object if nothing changes.
 */
export function withRoots(credentials: Credentials, desired: DesiredRoots): Credentials {
  const { clusterId, seeds, keyringVersion = -1 } = credentials;
  // A node that replays the log passes through roots that have been retired since.
  if (desired.version < keyringVersion) return credentials;
  const stored = listRoots(credentials);
  const roots: StoredRoot[] = desired.roots.map(
    (root) => stored.find(({ generation }) => generation === root.generation) ?? root,
  );
  const current = issuerOf(credentials);
  const active = roots
    .filter(isCertified)
    .find(({ generation }) => generation === desired.activeGeneration);
  const { certificates, ...issuer } = active ?? current;
  if (desired.version === keyringVersion && issuer.generation === current.generation)
    return credentials;
  const otherRoots = roots.filter(({ generation }) => generation !== issuer.generation);
  return {
    clusterId,
    seeds,
    ...issuer,
    ...certificates,
    otherRoots,
    keyringVersion: desired.version,
  };
}
