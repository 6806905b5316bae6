import { bindHandlers, type RouteRequest } from "../../../api/server/handler.ts";
import { abortOnDispose } from "../../../lib/index.ts";
import type { Audience } from "../../../model/reasons/redact.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { LiveOptions } from "../live.ts";
import { watchHandlers } from "../watch-handlers.ts";

/** Serves alerts and the watch stream. Their code is loaded on the first request. */
export function startLive(
  { state, observations, raft, clock, random, logger, resources }: NodeContext,
  parts: {
    readonly backend: LiveOptions["backend"];
    /** This node's own warnings. */
    readonly warnings: () => readonly NodeWarning[];
  },
) {
  const log = raft.status;
  const startedAtMs = clock.now();
  let leaderlessSinceMs: number | undefined;
  const noteLeader = () => {
    leaderlessSinceMs = log.get().hasQuorum ? undefined : (leaderlessSinceMs ?? clock.now());
  };
  noteLeader();
  resources.defer(log.subscribe(noteLeader));
  const signal = abortOnDispose(resources);

  const create = async (audience: Audience | undefined) => {
    const { Live } = await import("../index.ts");
    return new Live({
      backend: parts.backend,
      cells: [state, observations, log],
      own: () => ({ warnings: parts.warnings(), startedAtMs, leaderlessSinceMs, audience }),
      clock,
      random,
      logger: logger.child({ part: "live" }),
      signal,
    });
  };
  // Alerts are worded from redacted failures, so each audience has its own rows.
  const instances = new Map<Audience | undefined, ReturnType<typeof create>>();
  const live = (audience: Audience | undefined) => instances.getOrInsertComputed(audience, create);
  return {
    attention: async (asking: Pick<RouteRequest<"status">, "within" | "audience" | "signal">) =>
      (await live(asking.audience)).listAttention({ ...asking, query: {} }),
    handlers: bindHandlers(watchHandlers, { live }),
  };
}
