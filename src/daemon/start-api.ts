import { mkdir } from "node:fs/promises";
import { ApiError } from "../api/contract/index.ts";
import { withOpenApi } from "../api/server/io/openapi/openapi-handlers.ts";
import { startApiServer } from "../api/server/io/server.ts";
import type { AuditWitness } from "../features/audit/io/audit-witness.ts";
import { startAudit } from "../features/audit/io/start-audit.ts";
import { startDebugging } from "../features/diagnostics/debug/io/start-debugging.ts";
import { startDiagnostics } from "../features/diagnostics/io/start-diagnostics.ts";
import type { EventRecorder } from "../features/events/io/event-recorder.ts";
import { startEventQueries } from "../features/events/io/start-event-queries.ts";
import { startExec } from "../features/exec/io/start-exec.ts";
import { startLogs } from "../features/logs/start-logs.ts";
import { startMetrics } from "../features/metrics/io/start-metrics.ts";
import { startNodes } from "../features/nodes/io/start-nodes.ts";
import { startIntents } from "../features/offline-queue/io/start-intents.ts";
import { startServices } from "../features/services/io/start-services.ts";
import { startLive } from "../features/watch/io/start-live.ts";
import { withoutAdminRemedy } from "../model/state/index.ts";
import type { NodeContext } from "../node/context.ts";
import { createFacts } from "../node/facts.ts";
import { combineFeatures } from "../node/feature.ts";
import { shareSocket } from "../node/operators.ts";
import { pathsOf, systemDataDirectory } from "../node/paths.ts";
import { TokenAccess } from "../node/pki/token-access.ts";
import { BrowserDoor } from "../ui/server/io/browser-door.ts";
import type { Features } from "./start-features.ts";

type Started = Features & { readonly events: EventRecorder; readonly audit: AuditWitness };

/** Serves the API on the local socket and, for clients with a token, on the cluster port. */
export async function startApi(context: NodeContext, started: Started): Promise<void> {
  const { self, state, paths, content, tokenTime, clock, resources } = context;
  const logger = context.logger.child({ part: "api" });
  const serving = {
    ...startApiFeatures(context, started),
    content,
    ending: endOfMembership(context),
    logger,
  };
  const access = new TokenAccess({ self, state, now: (tokenId) => tokenTime.now(tokenId), clock });
  const front = new BrowserDoor({
    door: { takes: "token", nodeId: self },
    refusalOf: (bearer) => {
      const refusal = access.refusalOf(bearer);
      return refusal && withoutAdminRemedy(refusal);
    },
  });
  resources.use(
    await startApiServer({
      ...serving,
      socketPath: paths.remoteApiSocket,
      clientsSocketPath: paths.clientsSocket,
      access,
      front,
    }),
  );
  resources.use(await startApiServer({ ...serving, socketPath: paths.apiSocket }));
  if ((context.settings.operator ?? context.settings.operatorGroup) !== undefined) {
    // Where commands look, wherever the data is.
    const { run, apiSocket } = pathsOf(systemDataDirectory);
    if (apiSocket !== paths.apiSocket) {
      await mkdir(run, { recursive: true });
      resources.use(await startApiServer({ ...serving, socketPath: apiSocket }));
    }
    await shareSocket(apiSocket, context.settings, logger);
  }
  logger.info({ socketPath: paths.apiSocket }, "API listens");
}

/** Starts the features that serve requests, and collects the handlers of all features. */
function startApiFeatures(context: NodeContext, started: Started) {
  const { events, pending, pinImage, figures } = started;
  const eventQueries = startEventQueries(context, events);
  const audit = startAudit(context, started.audit);
  const queue = startIntents(context, events, audit.note);
  const facts = createFacts(context, {
    pending,
    warnings: () => [...started.warnings(), ...started.statusWarnings(), ...queue.statusWarnings()],
  });
  const live = startLive(context, {
    backend: { ...eventQueries.history, facts, intents: queue },
    warnings: () => [...started.warnings(), ...queue.losses()],
  });
  const metrics = startMetrics(context, { facts, figures });
  const { handlers } = combineFeatures([
    started,
    eventQueries,
    audit,
    queue,
    live,
    metrics,
    startNodes(context, { facts, attention: live.attention }),
    startServices(context, { ...queue, facts, pending, pinImage }),
    startDiagnostics(context, { ...started, facts, recentEvents: eventQueries.recentEvents }),
    startLogs(context),
  ]);
  const debugging = startDebugging(context, handlers);
  return {
    // Does not compile unless every route has a handler.
    handlers: withOpenApi({ ...handlers, ...debugging.handlers }, context.version),
    recordAudit: audit.note,
    facts,
    metrics,
    consoles: { open: startExec(context, audit.note), clock: context.clock },
  };
}

/** Aborted once the cluster goes on without this node: nothing may go on by way of it. */
function endOfMembership({ removedBy, resources }: NodeContext): AbortSignal {
  const over = new AbortController();
  const look = () => {
    if (removedBy.get() === undefined) return;
    over.abort(
      new ApiError("unreachable", "This machine was removed from its cluster. Ask another."),
    );
  };
  resources.defer(removedBy.subscribe(look));
  look();
  return over.signal;
}
