import type { NodeId } from "../../../lib/index.ts";
import { authorizeAccount } from "../../../model/state/accounts/accounts.ts";
import { type ClusterState, grantOf } from "../../../model/state/index.ts";
import { isInScope } from "../../../model/state/namespace-scope.ts";
import type { ObjectName } from "../../../model/state/objects/stored-object.ts";
import { findTokenHolder, verifyPodToken } from "../../../node/pki/pod-tokens.ts";
import { verifyApiToken } from "../../../node/pki/tokens.ts";
import type { NodeSigner } from "../../../transport/node-signer.ts";
import { mayStartContainers } from "../index.ts";

/** The bearer token of an API client, and the node that it was sent to. */
export type Reader = { readonly proof: string; readonly node: NodeId };

type Verifier = {
  readonly state: ClusterState;
  readonly signer: NodeSigner;
  readonly now: (tokenId: string) => number;
};

/** A voter's own check that another node's client, or one of its pods, may read a Secret. */
export function mayReadSecret(
  { state, signer, now }: Verifier,
  { proof, node }: Reader,
  { namespace, name }: ObjectName,
): boolean {
  const pod = findTokenHolder(state, node, verifyPodToken(signer, node, proof));
  if (pod !== undefined) {
    const request = { group: "", resource: "secrets", namespace, name };
    return (
      mayStartContainers(pod.task) &&
      // A change starts from the current content.
      ["get", "list", "watch", "update", "patch"].some((verb) =>
        authorizeAccount(state, pod.account, { ...request, verb }),
      )
    );
  }
  const [id = ""] = proof.split(".");
  const grant = grantOf(state.tokens.get(id));
  if (!grant || verifyApiToken(state, proof, { self: node, nowMs: now(id) })) return false;
  return grant.role !== "viewer" && isInScope(grant.namespaces, namespace);
}
