// The API handlers that forward an upgrade step, or a request about old proxies, to a node.

import type {
  OldProxyDetail,
  UpgradeRequest,
  UpgradeStatus,
} from "../../api/contract/cluster/upgrade.ts";
import { auditEntry } from "../../api/server/audit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import type { Abortable, NodeId } from "../../lib/index.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import { UpgradeError } from "./errors.ts";

type Deps = Pick<NodeContext, "state"> & {
  /** Runs an upgrade step on a node, which may be this one. */
  readonly runStep: (
    node: NodeId,
    step: UpgradeRequest,
    options: Abortable,
  ) => Promise<UpgradeStatus>;
  /** Returns a node's old proxies, and then stops them if the action is `close`. */
  readonly askOldProxies: (
    node: NodeId,
    action: "list" | "close",
    options: Abortable,
  ) => Promise<OldProxyDetail[]>;
};

export const upgradeHandlers: Handlers<"upgrade", Deps> = {
  askUpgrade: {
    permission: { role: "admin" },
    audit: ({ params, body }) =>
      (body.kind === "switch" || body.kind === "back") &&
      auditEntry(
        "upgrade",
        { kind: "node", name: params.node },
        "name" in body ? body.name : "back",
      ),
    handle: ({ params, body, signal }, { state, runStep }) =>
      runStep(requireNode(state.get(), params.node), body, { signal }),
  },
  listOldProxies: {
    permission: { role: "admin" },
    handle: ({ params, signal }, { state, askOldProxies }) =>
      askOldProxies(requireNode(state.get(), params.node), "list", { signal }),
  },
  closeOldProxies: {
    permission: { role: "admin" },
    audit: ({ params }) => auditEntry("close-old-proxies", { kind: "node", name: params.node }),
    handle: ({ params, signal }, { state, askOldProxies }) =>
      askOldProxies(requireNode(state.get(), params.node), "close", { signal }),
  },
};

function requireNode({ nodes }: ClusterState, name: string): NodeId {
  const node = nodes.values().find((candidate) => candidate.name === name);
  if (node === undefined)
    throw new UpgradeError("invalid", `Node "${name}" not found. See: skein node ls`);
  return node.id;
}
