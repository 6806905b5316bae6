// A cluster's two roots, and the credentials that a node has in each phase of a key rotation.

import { type NodeId, nodeId } from "../../src/lib/index.ts";
import {
  createClusterCredentials,
  generateTlsKey,
  issueNodeCertificates,
  rootSchema,
} from "../../src/transport/io/pki/credentials.ts";
import {
  createTrustRoot,
  withCertificates,
  withRoots,
} from "../../src/transport/io/pki/trust-roots.ts";

const clusterId = "c1";
const founder = await createClusterCredentials({
  clusterId,
  self: nodeId("n1"),
  nowMs: Date.now(),
});
const created = await createTrustRoot({ clusterId, generation: 1, signer: founder });

export const oldRoot = rootSchema.parse({ ...founder, generation: 0 });
export const newRoot = created.root;

export function findSigner(clusterPublicKey: string | undefined) {
  const isNew = clusterPublicKey === newRoot.clusterPublicKey;
  return isNew ? { clusterId, ...newRoot, ...created.key } : founder;
}

async function issue(node: NodeId, clusterPublicKey: string) {
  const { privateKeyPem, publicKeyPem } = generateTlsKey();
  const subject = { nodeId: node, publicKeyPem, nowMs: Date.now() };
  const issued = await issueNodeCertificates(findSigner(clusterPublicKey), subject);
  return { ...issued, tlsKeyPem: privateKeyPem };
}

export async function issuePhases(node: NodeId) {
  const roots = [oldRoot, newRoot];
  const oldCertificates = await issue(node, oldRoot.clusterPublicKey);
  const before = { clusterId, seeds: [], ...oldRoot, ...oldCertificates };
  const trusting = withCertificates(
    withRoots(before, { version: 1, roots, activeGeneration: 0 }),
    newRoot.generation,
    await issue(node, newRoot.clusterPublicKey),
  );
  const switched = withRoots(trusting, { version: 2, roots, activeGeneration: 1 });
  const retired = withRoots(switched, { version: 3, roots: [newRoot], activeGeneration: 1 });
  return { before, trusting, switched, retired };
}

export type Phase = keyof Awaited<ReturnType<typeof issuePhases>>;
