import { mkdir } from "node:fs/promises";
import type { ContainerRuntime } from "../agent/runtime/index.ts";
import { ApiError } from "../api/contract/index.ts";
import type { OpenConsole } from "../api/server/io/console-upgrade.ts";
import { startApiServer } from "../api/server/io/server.ts";
import { consoleDeed, notingDeeds } from "../api/server/server.ts";
import type { AuditWitness } from "../features/audit/io/audit-witness.ts";
import { startAudit } from "../features/audit/io/start-audit.ts";
import type { ExplainScaling } from "../features/autoscale/io/start-scaling.ts";
import { startDebugging } from "../features/diagnostics/debug/io/start-debugging.ts";
import { Doctor } from "../features/diagnostics/doctor/io/doctor.ts";
import { startInquiries } from "../features/diagnostics/network/io/start-inquiries.ts";
import { ClusterEvents } from "../features/events/io/cluster-events.ts";
import type { EventRecorder } from "../features/events/io/event-recorder.ts";
import { Consoles } from "../features/exec/io/consoles.ts";
import type { Firewall } from "../features/firewall/io/start-firewall.ts";
import { TaskLogs } from "../features/logs/task-logs.ts";
import type { Measuring } from "../features/metrics/io/start-figures.ts";
import { startMetrics } from "../features/metrics/io/start-metrics.ts";
import { startIntents } from "../features/offline-queue/io/start-intents.ts";
import { type ApiBackend, makeHandlers } from "../features/services/handlers.ts";
import type { Upgrades } from "../features/upgrade/io/start-upgrades.ts";
import { startLive } from "../features/watch/io/start-live.ts";
import type { ReadableCell, ServiceKey } from "../lib/index.ts";
import { systemClock as clock } from "../lib/io/system.ts";
import { type Observations, type PortProblem, withoutAdminRemedy } from "../model/state/index.ts";
import type { Base, Submit } from "../node/base.ts";
import { Recovery } from "../node/consensus/recovery.ts";
import { shareSocket } from "../node/operators.ts";
import { pathsOf, systemDataDirectory } from "../node/paths.ts";
import type { Trust } from "../node/pki/start-trust.ts";
import { TokenAccess } from "../node/pki/token-access.ts";
import type { TokenTime } from "../node/pki/token-time.ts";
import type { ProxyClient } from "../proxy/io/control/proxy-client.ts";
import type { RaftRunner } from "../raft/index.ts";
import type { Libp2pNetwork } from "../transport/io/libp2p-network.ts";
import { caFingerprint, validityOf } from "../transport/io/pki/credentials.ts";
import { BrowserDoor } from "../ui/server/io/browser-door.ts";
import { makeBackend } from "./backend.ts";
import type { Supplies } from "./start-supplies.ts";

/** Answers people and tools: over the local socket, and over the one port to whoever has a token. */
export async function startApi(
  base: Base,
  parts: {
    readonly network: Libp2pNetwork;
    readonly raft: RaftRunner;
    readonly observations: ReadableCell<Observations>;
    readonly runtime: ContainerRuntime;
    readonly proxy: ProxyClient;
    readonly supplies: Supplies;
    readonly figures: Measuring;
    readonly firewall: Firewall;
    readonly upgrades: Upgrades;
    readonly trust: Trust;
    readonly tokenTime: TokenTime;
    readonly pending: ReadableCell<ReadonlyMap<ServiceKey, readonly string[]>>;
    /** Of the log's copies, and of this machine. */
    readonly warnings: () => readonly string[];
    /** Of these, what `skein doctor` does not find out by itself. */
    readonly troubles: () => readonly string[];
    readonly portProblems: ReadableCell<readonly PortProblem[]>;
    readonly submit: Submit;
    readonly explainScaling: ExplainScaling;
    readonly events: EventRecorder;
    readonly audit: AuditWitness;
    readonly starting: AsyncDisposableStack;
  },
): Promise<ReturnType<typeof makeBackend>> {
  const { self, store, paths, credentials, version, logger } = base;
  const { network, raft, observations, runtime, trust, pending, submit, starting } = parts;
  const { tokenTime, supplies } = parts;
  const events = new ClusterEvents({
    self,
    network,
    journal: parts.events.journal,
    state: store.state,
    observations,
    clock,
    logger: logger.child({ part: "events" }),
  });
  const names = startInquiries(base, parts);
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
  const audit = startAudit(base, parts);
  const changes = startIntents(base, { ...parts, noteDeed: audit.note });
  const live = startLive(base, {
    backend: () => backend,
    observations,
    log: raft.status,
    warnings: () => [...parts.warnings(), ...changes.losses()],
    starting,
  });
  const backend: ApiBackend = makeBackend({
    self,
    version,
    state: store.state,
    observations,
    log: raft.status,
    pending,
    warnings: () => [...parts.warnings(), ...supplies.warnings(), ...changes.warnings()],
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
    pinImage: supplies.pinImage,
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
    ...supplies.handlers,
    ...audit.handlers,
    ...parts.figures.handlers,
    ...metrics.handlers,
    ...parts.firewall.handlers,
    ...parts.upgrades.handlers,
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
  const ending = endOfMembership(base, starting);
  const debugging = startDebugging(base, { ...parts, handlers });
  const serving = {
    handlers: notingDeeds({ ...handlers, ...debugging }, audit.note),
    surroundings: { facts: backend.facts, intents: changes.intents.views },
    content: supplies.content,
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
  starting.use(
    await startApiServer({
      ...serving,
      socketPath: paths.remoteApiSocket,
      clientsSocketPath: paths.clientsSocket,
      access,
      front,
    }),
  );
  starting.use(await startApiServer({ ...serving, socketPath: paths.apiSocket }));
  if ((base.settings.operator ?? base.settings.operatorGroup) !== undefined) {
    // Where commands look, wherever the data is.
    const { run, apiSocket } = pathsOf(systemDataDirectory);
    if (apiSocket !== paths.apiSocket) {
      await mkdir(run, { recursive: true });
      starting.use(await startApiServer({ ...serving, socketPath: apiSocket }));
    }
    await shareSocket(apiSocket, base.settings, api);
  }
  api.info({ socketPath: paths.apiSocket }, "API listens");
  return backend;
}

/** Aborted once the cluster goes on without this node: nothing may go on by way of it. */
function endOfMembership({ removedBy }: Base, starting: AsyncDisposableStack): AbortSignal {
  const over = new AbortController();
  const look = () => {
    if (removedBy.get() === undefined) return;
    over.abort(
      new ApiError("unreachable", "This machine was removed from its cluster. Ask another."),
    );
  };
  starting.defer(removedBy.subscribe(look));
  look();
  return over.signal;
}
