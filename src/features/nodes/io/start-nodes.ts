import { bindHandlers } from "../../../api/server/handler.ts";
import { QuorumRecovery } from "../../../node/consensus/recovery.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { issueToken } from "../../../node/pki/issue-token.ts";
import { anyNodeName } from "../../../transport/io/pki/credentials.ts";
import { clusterHandlers, type ListAlerts } from "../cluster-handlers.ts";
import { nodeHandlers } from "../node-handlers.ts";
import { recoveryHandlers } from "../recovery-handlers.ts";
import { tokenHandlers } from "../token-handlers.ts";
import { serveLogPosition } from "./log-position.ts";

/** Serves the routes that administer the cluster, its nodes and its tokens. */
export function startNodes(
  context: NodeContext,
  sources: FactsSource & { readonly listAlerts: ListAlerts },
) {
  const deps = { ...context, ...sources, fetchLogPosition: serveLogPosition(context) };
  return {
    handlers: {
      ...bindHandlers(clusterHandlers, deps),
      ...bindHandlers(nodeHandlers, deps),
      ...bindHandlers(recoveryHandlers, new QuorumRecovery(context)),
      ...bindHandlers(tokenHandlers, {
        ...context,
        serverName: anyNodeName,
        createToken: (options, caller) => issueToken(context, options, caller),
      }),
    },
  };
}
