import { bindHandlers } from "../api/server/handler.ts";
import { startClusterBackup } from "../automation/cluster-backup/io/start-cluster-backup.ts";
import { objectBackupHandlers } from "../automation/cluster-backup/object-backup-handlers.ts";
import { startScaling } from "../features/autoscale/io/start-scaling.ts";
import type { BackupDeps } from "../features/backups/io/backup-deps.ts";
import { startBackups } from "../features/backups/io/start-backups.ts";
import { serveStorageSupport } from "../features/backups/io/storage-support.ts";
import { startCapacity } from "../features/capacity/io/start-capacity.ts";
import { startCertificates } from "../features/certificates/io/start-certificates.ts";
import { discoveryWarnings } from "../features/diagnostics/network/io/start-network-diagnostics.ts";
import type { EventRecorder } from "../features/events/io/event-recorder.ts";
import { recordIncident, recordObservations } from "../features/events/io/start-events.ts";
import { startFileSync } from "../features/file-sync/io/start-file-sync.ts";
import { startFirewall } from "../features/firewall/io/start-firewall.ts";
import { startImageUpdates } from "../features/image-updates/io/start-image-updates.ts";
import { startImages } from "../features/images/io/start-images.ts";
import { startRegistries } from "../features/images/io/start-registries.ts";
import { startKeyRotation } from "../features/key-rotation/io/start-key-rotation.ts";
import { startSavingLogs } from "../features/logs/saved/io/start-saving-logs.ts";
import { startMetricsSampling } from "../features/metrics/io/start-sampling.ts";
import { openApiCertificate } from "../features/pod-api/io/api-certificate.ts";
import { PodRefusals } from "../features/pod-api/refusals.ts";
import { startPodInputs } from "../features/pod-inputs/io/start-pod-inputs.ts";
import { startImageChecks } from "../features/policy/images/io/start-image-checks.ts";
import { createTemplatePrestart, reserveHttpPort } from "../features/prestart/io/built-in-hooks.ts";
import { labelOwnMounts } from "../features/prestart/io/label-mounts.ts";
import { findVolumeSources } from "../features/prestart/io/volumes-from.ts";
import { startPublicAddress } from "../features/public-address/io/start-public-address.ts";
import {
  type Replication,
  startReplication,
} from "../features/replication/io/start-replication.ts";
import { startSecrets } from "../features/secrets/io/start-secrets.ts";
import { startRouteUsers } from "../features/secrets/route-users.ts";
import { startSettings } from "../features/settings/io/start-settings.ts";
import { startShutdown } from "../features/shutdown/io/start-shutdown.ts";
import { startTakeover } from "../features/takeover/io/start-takeover.ts";
import { startUpgrades } from "../features/upgrade/io/start-upgrades.ts";
import { startVolumes } from "../features/volumes/io/start-volumes.ts";
import type { Abortable } from "../lib/index.ts";
import { blobHandlers } from "../node/blob-handlers.ts";
import { watchDigests } from "../node/consensus/digest-watch.ts";
import { watchSkippedEntries } from "../node/consensus/skipped-entry-watch.ts";
import type { NodeContext } from "../node/context.ts";
import { watchDisks } from "../node/disks/watch-disks.ts";
import { combineFeatures, type PrestartHook } from "../node/feature.ts";
import { watchDataDirectory } from "../node/identity/data-watch.ts";
import { startPortGuard } from "../node/ports/start-port-guard.ts";
import { orderPrestartHooks } from "../node/prestart.ts";
import { startReporting } from "../node/report/start-reporting.ts";
import { startNodeAgent } from "../node/start-agent.ts";
import { startRouting } from "../node/start-routing.ts";
import { startScheduler } from "../node/start-scheduler.ts";

export type Features = Awaited<ReturnType<typeof startFeatures>>;

/** Starts the scheduler, routing, the agent and the features around them. The node report is last. */
export async function startFeatures(context: NodeContext, events: EventRecorder) {
  const digests = context.resources.use(watchDigests(context));
  const { explanations, pending } = await startScheduler(context);
  const firewall = startFirewall(context);
  const ports = startPortGuard(context);
  const { routes, gate, webhookPort, routeUsers, hasCertificates } = startRouting(
    context,
    ports.filter,
  );
  // Starts before everything that removes containers.
  const savedLogs = startSavingLogs(context);
  const replication = startReplication(context);
  const {
    secrets,
    registries,
    images,
    imageChecks,
    volumes,
    clusterBackup,
    workload,
    prestart,
    readTerminationLog,
    findFiles,
    assessData,
    forKubernetes,
  } = startWorkloadFeatures(context, events, replication, savedLogs.prestart, ports.prestart);
  const certificates = startCertificates(context, secrets, hasCertificates);
  context.resources.use(startRouteUsers({ ...context, valueSets: secrets.valueSets, routeUsers }));
  const { agent, fence } = await startNodeAgent(context, {
    gate,
    prestart,
    readTerminationLog,
    ensureImage: images.ensure,
    onIncident: (incident) => recordIncident(context, events, incident),
  });
  replication.attach(async () => ({
    ...(await volumes.loadReplicationHost()),
    enforcesLease: (group, leaseMs) => fence.enforcesLease(group, leaseMs),
  }));
  const { statuses, hasListed } = agent;
  const metrics = startMetricsSampling(context, agent);
  const explainScaling = startScaling(context, { events, meter: metrics.taskMeter, statuses });
  recordObservations(context, events, { statuses, explanations });
  const upgrades = startUpgrades(context, {
    fence,
    events,
    hasListed,
    routesIndex: routes.routesIndex,
  });
  const capacity = startCapacity(context, {
    explanations,
    recordEvent: (event) => events.note(event),
    automationCredentials: secrets.automationCredentials,
    evacuateImages: images.evacuate,
  });
  const publicAddress = startPublicAddress(context, secrets.automationCredentials);
  const podRefusals = new PodRefusals(context);
  const shutdown = startShutdown(context, agent);
  const all = combineFeatures([
    capacity,
    firewall,
    publicAddress,
    workload,
    certificates,
    metrics,
    upgrades,
    startKeyRotation(context),
    shutdown,
    watchDataDirectory(context),
    podRefusals,
    context.resources.use(watchSkippedEntries(context)),
  ]);
  const disks = watchDisks(context);
  const report = await startReporting(context, {
    disks,
    agent,
    routes,
    portHistory: ports.history,
    pending,
    ensureImage: images.ensure,
    meter: metrics.hostMeter,
    volumes: volumes.probes,
    dataChecks: volumes.dataChecks,
    replication: replication.report,
    vrrp: publicAddress.report,
    eventsHead: events.journal.head,
    upgrade: upgrades.report,
    hasDiverged: digests.hasDiverged,
    featureWarnings: all.warnings,
    discoveryWarnings: discoveryWarnings(context),
  });
  return {
    handlers: all.handlers,
    warnings: combineFeatures([digests, report]).warnings,
    statusWarnings: all.statusWarnings,
    refreshWarnings: (options: Abortable) =>
      Promise.all([firewall.refreshWarnings(options), disks.refresh(options)]),
    componentWarnings: report.componentWarnings,
    pending,
    podRefusals,
    fence,
    shutdownRunner: shutdown.runner,
    portProblems: routes.problems,
    discoverOwners: volumes.discoverOwners,
    pools: replication.pools,
    attachBackup: clusterBackup.attach,
    readStateUpload: clusterBackup.readUpload,
    findEarlierKeep: clusterBackup.findEarlierKeep,
    automationCredentials: secrets.automationCredentials,
    webhookPort,
    openStoredLogins: registries.openStoredLogins,
    checkImages: imageChecks.checkImages,
    pinImage: images.pin,
    findPlatformImages: images.findPlatformImages,
    readImageUser: images.readUser,
    checkStorageSupport: serveStorageSupport(context, replication.openStore),
    dataInspection: { findFiles, assessData, checkSuccessor: volumes.checkSuccessor },
    forKubernetes,
    metrics,
    explainScaling,
    logSaver: savedLogs.saver,
  };
}

/** Starts the features that supply containers and the proxy. Every prestart hook belongs here. */
function startWorkloadFeatures(
  context: NodeContext,
  events: EventRecorder,
  { pools }: Replication,
  logOrigin: PrestartHook,
  hostPorts: PrestartHook,
) {
  const secrets = startSecrets(context, (secret, options) => backups.checkSecret(secret, options));
  // Starts before everything that connects to the outside.
  const settings = startSettings(context, secrets.automationCredentials);
  const fileSync = startFileSync(context, events);
  const volumes = startVolumes(context, events, {
    beforeFilling: fileSync.beforeFilling,
    pools,
    findImage: (image, options) => images.find(image, options),
  });
  const backupDeps: BackupDeps = {
    ...volumes.context,
    expiryClock: context.expiryClock,
    local: volumes.local,
    fillVolume: volumes.fillVolume,
    syncStates: fileSync.store,
    readSecret: (name, options) => secrets.open({ kind: "secret", name }, options),
    fetchImage: (image, options) => images.fetch(image, options),
    voters: () => context.raft.status.get().voters,
  };
  const backups = context.resources.use(startBackups(backupDeps));
  const registries = startRegistries(context, secrets.open, (set, options) =>
    secrets.valueSets.open(set, options),
  );
  const images = startImages(context, registries);
  startImageUpdates(context, {
    openTag: registries.openTag,
    findPlatformImages: images.findPlatformImages,
  });
  const imageChecks = startImageChecks(context, {
    openLogins: registries.openLogins,
    exportImage: images.exportImage,
    openCredentials: secrets.automationCredentials.open,
  });
  const clusterBackup = startClusterBackup(context, {
    ...backupDeps,
    exportImage: images.exportImage,
  });
  const apiCertificate = openApiCertificate(context);
  const values = {
    valueSets: secrets.valueSets,
    readApiAuthority: async () => (await apiCertificate()).ca,
  };
  const takeover = startTakeover(context);
  const { prestart: podInputs, readTerminationLog } = startPodInputs(context, values);
  const prestart = orderPrestartHooks({
    templates: createTemplatePrestart(context),
    logOrigin,
    image: images.prestart,
    takeover: takeover.prestart,
    volumesFrom: findVolumeSources(context),
    volumes,
    fileSync: fileSync.prestart,
    secrets: secrets.prestart,
    httpPort: reserveHttpPort(context),
    hostPorts,
    podInputs,
    labelMounts: labelOwnMounts(context.logger),
  });
  const workload = combineFeatures([
    images,
    takeover,
    volumes,
    backups,
    fileSync,
    secrets,
    settings,
    clusterBackup,
    registries,
    imageChecks,
    {
      handlers: bindHandlers(objectBackupHandlers, {
        ...context,
        resealSecret: secrets.resealSecret,
        addSavedClasses: async (saved) =>
          (await import("../features/kubernetes/io/legacy-saved-classes.ts")).addSavedClasses(
            saved,
          ),
      }),
    },
    { handlers: bindHandlers(blobHandlers, context.content) },
  ]);
  return {
    secrets,
    registries,
    images,
    imageChecks,
    volumes,
    clusterBackup,
    workload,
    prestart,
    readTerminationLog,
    findFiles: takeover.findFiles,
    assessData: backups.assessData,
    forKubernetes: { ...values, apiCertificate },
  };
}
