// Lets a joining node prove that it has the disk of a member, which it may then replace.

import { z } from "zod";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import type { NodeSigner } from "../../node-signer.ts";
import type { Identity } from "../pki/identity.ts";
import { createNodeSigner } from "../pki/node-signer.ts";

export const formerIdentityProofSchema = z.object({
  nodeId: z.string().max(128),
  signature: z.instanceof(Uint8Array),
});
type FormerIdentityProof = z.infer<typeof formerIdentityProofSchema>;

function signingBytes(successor: NodeId): Uint8Array {
  return Buffer.from(`skein-rejoin 1\n${successor}`);
}

export function proveFormerIdentity(former: Identity, successor: NodeId): FormerIdentityProof {
  const signature = createNodeSigner(former).sign(signingBytes(successor));
  return { nodeId: former.nodeId, signature: Uint8Array.from(signature) };
}

/** Returns the former identity, if it has signed for this successor. */
export function verifyFormerIdentity(
  signer: NodeSigner,
  proof: FormerIdentityProof,
  successor: NodeId,
): NodeId | undefined {
  const former = nodeId(proof.nodeId);
  return signer.verify(former, signingBytes(successor), proof.signature) ? former : undefined;
}
