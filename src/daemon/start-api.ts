import { mkdir } from "node:fs/promises";
import { ApiError } from "../api/contract/index.ts";
import type { OpenConsole } from "../api/server/io/console-upgrade.ts";
import { startApiServer } from "../api/server/io/server.ts";
import { consoleDeed, notingDeeds } from "../api/server/server.ts";
import type { AuditWitness } from "../features/audit/io/audit-witness.ts";
import { startAudit } from "../features/audit/io/start-audit.ts";
import { startDebugging } from "../features/diagnostics/debug/io/start-debugging.ts";
import { Doctor } from "../features/diagnostics/doctor/io/doctor.ts";
import { startInquiries } from "../features/diagnostics/network/io/start-inquiries.ts";
import { ClusterEvents } from "../features/events/io/cluster-events.ts";
import type { EventRecorder } from "../features/events/io/event-recorder.ts";
import { Consoles } from "../features/exec/io/consoles.ts";
import { TaskLogs } from "../features/logs/task-logs.ts";
import { startMetrics } from "../features/metrics/io/start-metrics.ts";
import { startIntents } from "../features/offline-queue/io/start-intents.ts";
import { type ApiBackend, makeHandlers } from "../features/services/handlers.ts";
import { startLive } from "../features/watch/io/start-live.ts";
import { withoutAdminRemedy } from "../model/state/index.ts";
import { Recovery } from "../node/consensus/recovery.ts";
import type { NodeContext } from "../node/context.ts";
import { shareSocket } from "../node/operators.ts";
import { pathsOf, systemDataDirectory } from "../node/paths.ts";
import { TokenAccess } from "../node/pki/token-access.ts";
import { caFingerprint, validityOf } from "../transport/io/pki/credentials.ts";
import { BrowserDoor } from "../ui/server/io/browser-door.ts";
import { makeBackend } from "./backend.ts";
import type { Features } from "./start-features.ts";

/** Answers people and tools: over the local socket, and over the one port to whoever has a token. */
export async function startApi(
  context: NodeContext,
  parts: Features & { readonly events: EventRecorder; readonly audit: AuditWitness },
): Promise<ReturnType<typeof makeBackend>> {
  const { self, store, paths, credentials, version, logger } = context;
  const { network, raft, observations, runtime, trust, tokenTime, submit, clock, resources } =
    context;
  const { pending } = parts;
  const events = new ClusterEvents({
    self,
    network,
    journal: parts.events.journal,
    state: store.state,
    observations,
    clock,
    logger: logger.child({ part: "events" }),
  });
  const names = startInquiries(context, parts.events);
  const doctor = new Doctor({
    self,
    version,
    network,
    runtime,
    state: store.state,
    dataDirectory: paths.data,
    portProblems: () => parts.portProblems.get().map(({ message }) => message),
    warnings: parts.troubles,
    examineNames: names.examine,
    credentials: () => trust.credentials.get(),
    clock,
  });
  const audit = startAudit(context, parts.audit);
  const changes = startIntents(context, parts.events, audit.note);
  const live = startLive(context, {
    backend: () => backend,
    warnings: () => [...parts.warnings(), ...changes.losses()],
  });
  const backend: ApiBackend = makeBackend({
    self,
    version,
    state: store.state,
    observations,
    log: raft.status,
    pending,
    warnings: () => [...parts.warnings(), ...parts.statusWarnings(), ...changes.statusWarnings()],
    taskLogs: new TaskLogs({
      self,
      network,
      runtime,
      state: store.state,
      clock,
      logger,
    }),
    events,
    pins: {
      clusterId: credentials.clusterId,
      clusterPublicKey: credentials.clusterPublicKey,
      caFingerprint: caFingerprint(credentials.caPem),
    },
    submit,
    explainScaling: parts.explainScaling,
    attention: live.attention,
    change: changes.change,
    intents: changes.intents,
    catchUp: async (wanted) => {
      await raft.barrier(wanted);
    },
    recovery: new Recovery({ self, raft, state: store.state, clock }),
    doctor: (wanted) => doctor.view(wanted),
    names,
    pinImage: parts.pinImage,
    isMadeOf: async (containerId, image, wanted) =>
      (await runtime.isMadeOf?.(containerId, image, wanted)) ?? true,
    certificateExpiresAtMs: () => validityOf(trust.credentials.get()).untilMs,
    tokenNow: (tokenId) => tokenTime.now(tokenId),
    clock,
  });
  const api = logger.child({ part: "api" });
  const metrics = startMetrics({
    facts: backend.facts,
    figures: parts.figures,
    caPem: credentials.caPem,
  });
  const handlers = {
    ...makeHandlers(backend),
    ...live.handlers,
    ...parts.handlers,
    ...audit.handlers,
    ...metrics.handlers,
  };
  const access = new TokenAccess({
    self,
    state: store.state,
    now: (tokenId) => tokenTime.now(tokenId),
    clock,
  });
  const consoles = new Consoles({ self, network, runtime, state: store.state, clock, logger: api });
  const open: OpenConsole = async (request, client, asking) => {
    const deed = consoleDeed(store.state.get(), request);
    if (deed !== undefined) audit.note(deed, asking);
    await consoles.open(request, client, asking);
  };
  const ending = endOfMembership(context, resources);
  const debugging = startDebugging(context, handlers);
  const serving = {
    handlers: notingDeeds({ ...handlers, ...debugging.handlers }, audit.note),
    surroundings: { facts: backend.facts, intents: changes.intents.views },
    content: context.content,
    metrics,
    consoles: { open, clock },
    ending,
    logger: api,
  };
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
    await shareSocket(apiSocket, context.settings, api);
  }
  api.info({ socketPath: paths.apiSocket }, "API listens");
  return backend;
}

/** Aborted once the cluster goes on without this node: nothing may go on by way of it. */
function endOfMembership({ removedBy }: NodeContext, resources: AsyncDisposableStack): AbortSignal {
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
