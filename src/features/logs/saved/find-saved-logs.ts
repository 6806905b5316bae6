// Asks all nodes for their saved logs, since the state does not say where a removed task ran.

import { z } from "zod";
import { type Abortable, type NodeId, raceAbort } from "../../../lib/index.ts";
import { isInScope } from "../../../model/state/namespace-scope.ts";
import { isDownStatus } from "../../../model/state/observations.ts";
import type { NodeContext } from "../../../node/context.ts";
import { fanOut, serveStream, streamProtocol } from "../../../transport/index.ts";
import type { LogSaver } from "./log-saver.ts";
import { isSameNamespace } from "./namespace-identity.ts";
import { type SavedLog, savedLogSchema } from "./saved-log.ts";

/** An absent list selects all. */
const querySchema = z.object({
  namespaces: z.array(z.string()).readonly().optional(),
  services: z.array(z.string()).readonly().optional(),
  removedSinceMs: z.number(),
});

const listProtocol = streamProtocol({
  id: "/skein/saved-logs/1",
  request: querySchema,
  response: savedLogSchema,
});

const limits = { timeoutMs: 5_000, concurrency: 32 };

export type SavedLogListing = {
  readonly logs: readonly SavedLog[];
  readonly unreachable: readonly NodeId[];
};

export type FindSavedLogs = (
  query: z.infer<typeof querySchema>,
  options: Abortable,
) => Promise<SavedLogListing>;

/** Serves the list of this node's saved logs, and returns a search of all nodes. */
export function serveSavedLogs(
  deps: Pick<NodeContext, "state" | "observations" | "network" | "clock">,
  saver: Pick<LogSaver, "list">,
): FindSavedLogs {
  const { state, observations, clock } = deps;
  const callList = serveStream(deps, listProtocol, async function* (query) {
    yield* (await saver.list())
      .filter(({ removedAtMs }) => removedAtMs >= query.removedSinceMs)
      .filter(({ namespace }) => isInScope(query.namespaces, namespace.name))
      .filter(({ task }) => query.services?.includes(task.service) ?? true);
  });
  const isUp = (node: NodeId) => !isDownStatus(observations.get().members.get(node)?.status);
  return async (query, { signal }) => {
    const nodes = [...state.get().nodes.keys()];
    const { results } = await fanOut(
      nodes.filter(isUp),
      (node, options) => raceAbort(Array.fromAsync(callList(node, query, options)), options.signal),
      { ...limits, clock, signal },
    );
    return {
      // Checked here too, because a node that has just returned may not know of a deletion yet.
      logs: [...results.values()]
        .flat()
        .filter((log) => isSameNamespace(state.get(), log.namespace)),
      unreachable: nodes.filter((node) => !results.has(node)),
    };
  };
}
