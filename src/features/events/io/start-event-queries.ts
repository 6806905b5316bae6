import { bindHandlers } from "../../../api/server/handler.ts";
import type { Abortable, ServiceKey } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { eventHandlers } from "../event-handlers.ts";
import { ClusterEvents } from "./cluster-events.ts";
import type { EventRecorder } from "./event-recorder.ts";
import { createEventsBackend, listRecentEvents } from "./events-backend.ts";

/** Serves this node's events to its peers, and the events of all nodes to clients. */
export function startEventQueries(context: NodeContext, { journal }: EventRecorder) {
  const { state, clock, logger } = context;
  const events = new ClusterEvents({
    ...context,
    journal,
    logger: logger.child({ part: "events" }),
  });
  const history = createEventsBackend({ events, state });
  return {
    history,
    recentEvents: (service: ServiceKey, { signal }: Abortable) =>
      listRecentEvents(events, service, { now: clock.now(), signal }),
    handlers: bindHandlers(eventHandlers, history),
  };
}
