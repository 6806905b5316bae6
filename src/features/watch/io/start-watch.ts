import { bindHandlers, type RouteRequest } from "../../../api/server/handler.ts";
import { abortOnDispose, selectChanges } from "../../../lib/index.ts";
import type { Audience } from "../../../model/reasons/redact.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import type { NodeContext } from "../../../node/context.ts";
import { watchHandlers } from "../watch-handlers.ts";
import type { WatchServiceOptions } from "../watch-service.ts";

/** Serves alerts and the watch stream. Their code is loaded on the first request. */
export function startWatch(
  { state, observations, raft, clock, random, logger, resources }: NodeContext,
  sources: {
    readonly backend: WatchServiceOptions["backend"];
    /** This node's own warnings. */
    readonly warnings: () => readonly NodeWarning[];
  },
) {
  const log = raft.status;
  const startedAtMs = clock.now();
  let leaderlessSinceMs: number | undefined;
  const trackLeader = () => {
    leaderlessSinceMs = log.get().hasQuorum ? undefined : (leaderlessSinceMs ?? clock.now());
  };
  trackLeader();
  resources.defer(log.subscribe(trackLeader));
  const signal = abortOnDispose(resources);
  // The log's indexes advance with every renewal. The periodic refresh shows them.
  const leadership = selectChanges(log, ({ leader, term, hasQuorum, voters, learners }) => [
    leader,
    term,
    hasQuorum,
    voters.join(),
    learners.join(),
  ]);

  const create = async (audience: Audience | undefined) => {
    const { WatchService } = await import("../index.ts");
    return new WatchService({
      backend: sources.backend,
      cells: [state, observations, leadership],
      localInputs: () => ({
        warnings: sources.warnings(),
        startedAtMs,
        leaderlessSinceMs,
        audience,
      }),
      clock,
      random,
      logger: logger.child({ part: "live" }),
      signal,
    });
  };
  // Alerts are worded from redacted failures, so each audience has its own rows.
  const instances = new Map<Audience | undefined, ReturnType<typeof create>>();
  const serviceFor = (audience: Audience | undefined) =>
    instances.getOrInsertComputed(audience, create);
  return {
    listAlerts: async (request: Pick<RouteRequest<"status">, "within" | "audience" | "signal">) =>
      (await serviceFor(request.audience)).listAlerts({ ...request, query: {} }),
    handlers: bindHandlers(watchHandlers, { serviceFor }),
  };
}
