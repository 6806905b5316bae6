// The API handler that verifies registry credentials through the container engine.

import type { Handlers } from "../../api/server/handler.ts";
import { anyDeployer } from "../../api/server/rbac/checks.ts";
import type { NodeContext } from "../../node/context.ts";

export const registryHandlers: Handlers<"registries", Pick<NodeContext, "runtime">> = {
  checkLogin: {
    permission: anyDeployer,
    audit: "none",
    handle: async ({ body: { registry, login }, signal }, { runtime }) =>
      (await runtime.checkLogin?.(registry, { login, signal })) ?? {
        verdict: "unknown",
        reason: "this node has no container engine",
      },
  },
};
