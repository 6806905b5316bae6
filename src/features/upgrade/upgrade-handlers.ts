// The API handler that forwards an upgrade step to a node.

import type { UpgradeRequest, UpgradeStatus } from "../../api/contract/cluster/upgrade.ts";
import { auditEntry } from "../../api/server/audit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import type { Abortable, NodeId } from "../../lib/index.ts";
import type { NodeContext } from "../../node/context.ts";
import { UpgradeError } from "./errors.ts";

type Deps = Pick<NodeContext, "state"> & {
  /** Runs an upgrade step on a node, which may be this one. */
  readonly runStep: (
    node: NodeId,
    step: UpgradeRequest,
    options: Abortable,
  ) => Promise<UpgradeStatus>;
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
    handle: async ({ params, body, signal }, { state, runStep }) => {
      const node = state
        .get()
        .nodes.values()
        .find(({ name }) => name === params.node);
      if (node === undefined)
        throw new UpgradeError("invalid", `Node "${params.node}" not found. See: skein node ls`);
      return await runStep(node.id, body, { signal });
    },
  },
};
