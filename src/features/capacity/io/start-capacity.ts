// Serves the routes for the node hook and for rebalancing. Their logic is loaded on first use.

import { z } from "zod";
import { bindHandlers } from "../../../api/server/handler.ts";
import { runWhile } from "../../../lib/run-while.ts";
import { findNodeHook } from "../../../model/state/automation/added-nodes.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import type { AutomationCredentials } from "../../secrets/io/automation-credentials.ts";
import { capacityHandlers } from "../capacity-handlers.ts";
import type { HookContext } from "../node-hook/context.ts";

const localDataProtocol = unaryProtocol({
  id: "/skein/local-data/1",
  request: z.undefined(),
  response: z.string().optional(),
  timeoutMs: 10_000,
});

type Sources = Pick<HookContext, "explanations" | "recordEvent"> & {
  readonly automationCredentials: AutomationCredentials;
  readonly evacuateImages: HookContext["evacuate"];
};

export function startCapacity(context: NodeContext, sources: Sources) {
  const { state, isLeader, raft, clock, resources } = context;
  const logger = context.logger.child({ part: "node-hook" });
  const deps = {
    ...context,
    ...sources,
    logger,
    voters: () => raft.status.get().voters,
    inspectDisk: serveDiskInspection(context),
  };
  resources.use(
    runWhile({
      name: "the node hook",
      watch: [state, isLeader],
      isNeeded: () => isLeader.get() && findNodeHook(state.get()) !== undefined,
      start: async () => (await import("../node-hook/io/run-node-hook.ts")).runNodeHook(deps),
      clock,
      logger,
    }),
  );
  return { handlers: bindHandlers(capacityHandlers, deps) };
}

function serveDiskInspection(context: NodeContext): HookContext["inspectDisk"] {
  const { self, state, paths, runtime } = context;
  const find = serveUnary(context, localDataProtocol, async (_, { signal }) => {
    const { findLocalData } = await import("../node-hook/io/local-data.ts");
    const host = { self, state: state.get(), dataDirectory: paths.data, volumes: runtime.volumes };
    return await findLocalData(host, { signal });
  });
  return (node, { signal }) =>
    find(node, undefined, { signal }).then(
      (data) => data && `it holds ${data}`,
      () => {
        signal.throwIfAborted();
        return "its disk could not be checked for data";
      },
    );
}
