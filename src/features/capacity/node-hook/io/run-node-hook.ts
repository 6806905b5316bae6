// Connects the node hook's controllers to the leader's tokens, blobs and host.

import { type Abortable, ignoreCodes, type NodeId } from "../../../../lib/index.ts";
import { callHook } from "../../../../lib/io/call-hook.ts";
import { nodeHookName } from "../../../../model/state/automation/added-nodes.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { issueToken } from "../../../../node/pki/issue-token.ts";
import type { AutomationCredentials } from "../../../secrets/io/automation-credentials.ts";
import type { HookContext } from "../context.ts";
import { startHookControllers } from "../controllers.ts";
import { callTimeoutMs } from "../delivery.ts";

type Deps = NodeContext &
  Pick<HookContext, "explanations" | "voters" | "recordEvent" | "inspectDisk"> & {
    readonly automationCredentials: AutomationCredentials;
    readonly evacuateImages: HookContext["evacuate"];
  };

export function runNodeHook(deps: Deps): AsyncDisposable {
  const { state, raft, clock, automationCredentials: vault } = deps;
  return startHookControllers({
    ...deps,
    transferLeadership: (options) => raft.transferLeadership(options),
    issueToken: async (ttlMs, options) => {
      const { id, token } = await issueToken(
        deps,
        { role: "node", name: "node-hook", ttlMs, uses: 1 },
        options,
      );
      return { id, sealedToken: vault.seal(nodeHookName, { token }) };
    },
    openToken: (credentials) => vault.open({ ...nodeHookName, credentials })["token"] ?? "",
    callHook: (hook, message, { signal }) =>
      callHook(
        hook.spec.hook,
        { ...message, clusterId: state.get().clusterId },
        { clock, signal, timeoutMs: callTimeoutMs, token: vault.open(hook)["token"] },
      ),
    evacuate: async (node, options) => {
      await replicateBlobs(deps, node, options);
      await deps.evacuateImages(node, options);
    },
  });
}

/** A blob that no node has is lost already, and keeping this one would not bring it back. */
async function replicateBlobs(
  { content }: Deps,
  node: NodeId,
  { signal }: Abortable,
): Promise<void> {
  const blobs = [...(await content.listReferenced({ signal })).values()];
  await content.fetchAll(blobs, { from: [node], signal }).catch(ignoreCodes("not_found"));
  await content.storeOnQuorum(
    blobs.filter(({ digest }) => content.has(digest)),
    { signal },
  );
}
