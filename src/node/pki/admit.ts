import { type Abortable, CodedError, type NodeId } from "../../lib/index.ts";
import { clusterVersionOf, effectiveLabels } from "../../model/state/index.ts";
import { type NodeAdmission, tooOldError } from "../../transport/io/join/join-messages.ts";
import { findJoinConflict } from "../choose-address-range.ts";
import type { NodeContext } from "../context.ts";
import { hashSecret, verifyJoinToken } from "./tokens.ts";

function describeRunningOriginal(name: string): string {
  return `Node ${name} is still running. If this host is a clone of it, choose another --name. If its daemon has only just stopped, try again in a minute.`;
}

type Member = { readonly nodeId: NodeId; readonly address: string };

/**
 * Returns the function that admits a joining node through Raft. The token's secret is verified
 * here. The state machine rechecks whatever may have changed since, and consumes one use of the
 * token.
 */
export function createNodeAdmitter(
  options: Pick<NodeContext, "state" | "submit"> & {
    /** Whether the failure detector marks a node as failed or left within a few seconds. */
    readonly isDown: (node: NodeId, options: Abortable) => Promise<boolean>;
    /** The wall-clock time against which a token's expiry is checked. */
    readonly now: (tokenId: string) => number;
  },
): (admission: NodeAdmission, options: Abortable) => Promise<readonly Member[]> {
  const { state, submit, isDown, now } = options;
  return async ({ nodeId, name, address, labels, tokenId, secret, ...rest }, { signal }) => {
    if (rest.rules < clusterVersionOf(state.get())) throw tooOldError();
    const nowMs = now(tokenId);
    const secretHash = hashSecret(secret);
    const refusal = verifyJoinToken(state.get(), { nodeId, tokenId, secretHash }, nowMs);
    if (refusal !== undefined) throw new CodedError("token_invalid", refusal);
    const range = state.get().addresses?.range;
    // A node that repeats its request was admitted already.
    const isNew = !state.get().nodes.has(nodeId);
    const conflict = isNew && range !== undefined && findJoinConflict(rest.routes, range);
    if (conflict) throw new CodedError("invalid", conflict);
    const former = rest.formerId && state.get().nodes.get(rest.formerId);
    // Under another name, the host is a clone that becomes a node of its own.
    const replaced = former && former.id !== nodeId && former.name === name ? former : undefined;
    if (replaced !== undefined) {
      if (!(await isDown(replaced.id, { signal })))
        throw new CodedError("name_taken", describeRunningOriginal(name));
      // This host may be a clone, and the original only switched off or cut off with newer data.
      if (rest.mayRemoveFormer !== true) {
        const text = `Joining as ${name} would remove the node of that name, which needs confirmation.`;
        throw new CodedError("removal_unconfirmed", text);
      }
      // This is rejected only if someone has removed that node meanwhile.
      await submit({ kind: "remove_node", nodeId: replaced.id }, { signal });
    }
    const assignedLabels = replaced?.assignedLabels;
    const node = {
      id: nodeId,
      name,
      address,
      labels: assignedLabels ? effectiveLabels(labels, assignedLabels) : labels,
      ...(assignedLabels && { assignedLabels }),
      eligibility: "active",
      admittedAtMs: nowMs,
    } as const;
    const outcome = await submit({ kind: "admit_node", node, tokenId, nowMs }, { signal });
    if (outcome.kind === "rejected") throw new CodedError(outcome.code, outcome.message);
    return [...state.get().nodes.values()].map(({ id, address: memberAddress }) => ({
      nodeId: id,
      address: memberAddress,
    }));
  };
}
