import { bindHandlers } from "../api/server/handler.ts";
import { withOpenApi } from "../api/server/io/openapi/openapi-handlers.ts";
import { RequestLimiter } from "../api/server/io/request-limiter.ts";
import { backupHandlers } from "../automation/cluster-backup/backup-handlers.ts";
import { clusterBackupHandlers } from "../automation/cluster-backup/cluster-backup-handlers.ts";
import { automationBackupHandlers } from "../automation/cluster-backup/io/automation-backup-handlers.ts";
import { startDataReturn } from "../automation/data-return/io/start-data-return.ts";
import { startGitops } from "../automation/gitops/io/start-gitops.ts";
import { startAlertRecorder } from "../features/alerts/start-recorder.ts";
import type { AuditJournalWriter } from "../features/audit/io/audit-journal-writer.ts";
import { startAudit } from "../features/audit/io/start-audit.ts";
import { startDebugging } from "../features/diagnostics/debug/io/start-debugging.ts";
import { startDiagnostics } from "../features/diagnostics/io/start-diagnostics.ts";
import type { EventRecorder } from "../features/events/io/event-recorder.ts";
import { startEventQueries } from "../features/events/io/start-event-queries.ts";
import { startExec } from "../features/exec/io/start-exec.ts";
import { ingressHandlers } from "../features/ingress/ingress-handlers.ts";
import { routeClassHandlers } from "../features/ingress/route-class-handlers.ts";
import { startKubernetes } from "../features/kubernetes/io/start-kubernetes.ts";
import { startLogs } from "../features/logs/start-logs.ts";
import { startPrometheus } from "../features/metrics/io/start-prometheus.ts";
import { startNodes } from "../features/nodes/io/start-nodes.ts";
import { startNotifications } from "../features/notifications/io/start-notifications.ts";
import { startOfflineQueue } from "../features/offline-queue/io/start-offline-queue.ts";
import { startOidc } from "../features/oidc/io/oidc-handlers.ts";
import { startPodApi } from "../features/pod-api/io/start-pod-api.ts";
import { startPolicies } from "../features/policy/io/start-policies.ts";
import { startReplicationApi } from "../features/replication/io/start-replication-api.ts";
import { startServices } from "../features/services/io/start-services.ts";
import { startWatch } from "../features/watch/io/start-watch.ts";
import type { NodeContext } from "../node/context.ts";
import { createFacts } from "../node/facts.ts";
import { combineFeatures } from "../node/feature.ts";
import { serveApi } from "../node/serve-api.ts";
import { BrowserAuth } from "../ui/server/io/browser-auth.ts";
import type { Features } from "./start-features.ts";

type Started = Features & { readonly events: EventRecorder; readonly audit: AuditJournalWriter };

/** Starts the features that serve requests, then the API servers. */
export async function startApi(context: NodeContext, started: Started): Promise<void> {
  const authMode = { takes: "token", nodeId: context.self } as const;
  const { gitops, ...api } = startApiFeatures(context, started);
  gitops.attach({ ...context, ...api });
  startDataReturn(context, api);
  const forPods = { serve: api.kubernetes, refusals: started.podRefusals };
  await startPodApi(context, forPods, started.forKubernetes.apiCertificate);
  await serveApi(context, api, (validate) => {
    const browsers = new BrowserAuth({ authMethod: authMode, validate });
    return {
      addAuthorization: (request) => browsers.addAuthorization(request),
      handle: async (...exchange) =>
        (await gitops.handleWebhook(...exchange)) || (await browsers.handle(...exchange)),
    };
  });
}

/** Starts the features that serve requests, and collects the handlers of all features. */
function startApiFeatures(context: NodeContext, started: Started) {
  const { events, pending, checkStorageSupport, metrics: collectors } = started;
  const { pinImage, findPlatformImages } = started;
  const eventQueries = startEventQueries(context, events);
  const audit = startAudit(context, started.audit);
  const queue = startOfflineQueue(context, events, audit.note);
  const facts = createFacts(context, {
    pending,
    warnings: () => [...started.warnings(), ...started.statusWarnings(), ...queue.statusWarnings()],
  });
  const live = startWatch(context, {
    backend: { ...eventQueries.history, facts, queue },
    warnings: () => [...started.warnings(), ...queue.losses()],
  });
  context.resources.use(startAlertRecorder(context));
  const metrics = startPrometheus(context, { facts, sampling: collectors });
  const logs = startLogs(context, started.logSaver);
  const openExec = startExec(context, audit.note);
  const gitops = startGitops(context, {
    facts,
    credentials: started.automationCredentials,
    openStoredLogins: started.openStoredLogins,
    webhookPort: started.webhookPort,
  });
  const { handlers } = combineFeatures([
    started,
    gitops,
    eventQueries,
    audit,
    queue,
    live,
    startNotifications(context, started.automationCredentials),
    metrics,
    startPolicies(context, started),
    startNodes(context, { facts, listAlerts: live.listAlerts }),
    startOidc({ ...context, recordAudit: audit.note }),
    startServices(context, {
      ...queue,
      facts,
      pending,
      pinImage,
      findPlatformImages,
      checkStorageSupport,
      ...started.dataInspection,
      keepClaims: async (...args): Promise<void> => {
        const { keepClaims } = await import("../features/kubernetes/io/keep-claims.ts");
        await keepClaims({ ...context, ...forKubernetes }, ...args);
      },
    }),
    startDiagnostics(context, {
      ...started,
      facts,
      listAlerts: live.listAlerts,
      recentEvents: eventQueries.recentEvents,
      checkStorage: async (options) => {
        const { findMissingPrograms } = await import("../features/backups/missing-programs.ts");
        return await findMissingPrograms(facts(), checkStorageSupport, options);
      },
    }),
    startReplicationApi(context, { facts, pools: started.pools }),
    logs,
    { handlers: bindHandlers(ingressHandlers, { facts }) },
    { handlers: bindHandlers(routeClassHandlers, context) },
    { handlers: bindHandlers(backupHandlers, { ...context, facts }) },
    { handlers: bindHandlers(automationBackupHandlers, { ...context, ...started }) },
    { handlers: bindHandlers(clusterBackupHandlers, { ...context, ...started }) },
  ]);
  started.attachBackup(handlers);
  const debugging = startDebugging(context, handlers);
  const limiter = new RequestLimiter(context);
  const forKubernetes = {
    ...started.forKubernetes,
    limiter,
    facts,
    recordAudit: audit.note,
    pinImage,
    findPlatformImages,
    followEvents: eventQueries.history.followEvents,
    listMetrics: handlers.listFigures.handle,
    readLogs: logs.readLogs,
    openExec,
  };
  return {
    // Does not compile unless every route has a handler.
    handlers: withOpenApi({ ...handlers, ...debugging.handlers }, context.version),
    discoverOwners: started.discoverOwners,
    recordAudit: audit.note,
    facts,
    metrics,
    limiter,
    kubernetes: startKubernetes(context, forKubernetes),
    forKubernetes,
    gitops,
    exec: { open: openExec, clock: context.clock },
  };
}
