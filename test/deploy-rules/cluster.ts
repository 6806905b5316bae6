// A cluster of one node, with the production code of everything between a deploy and a container or
// route. `startMemoryNode` has all other features too, but is ten times as slow.

import { generateKeyPairSync, hash } from "node:crypto";
import { mkdirSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { generateKeyPairFromSeed } from "@libp2p/crypto/keys";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { startReleaseSaving } from "../../sim/release-saving.ts";
import { createMemoryBlobStore } from "../../sim/storage/daemon-volumes.ts";
import { startAgent, startImagePrefetch } from "../../src/agent/index.ts";
import { MemoryRuntime } from "../../src/agent/runtime/index.ts";
import { bindHandlers } from "../../src/api/server/handler.ts";
import { backupHandlers } from "../../src/automation/cluster-backup/backup-handlers.ts";
import { automationBackupHandlers } from "../../src/automation/cluster-backup/io/automation-backup-handlers.ts";
import { objectBackupHandlers } from "../../src/automation/cluster-backup/object-backup-handlers.ts";
import type { SyncDeps } from "../../src/automation/gitops/sync/io/sync-commit.ts";
import { certificateBackupHandlers } from "../../src/features/certificates/io/backup-handlers.ts";
import { startImages } from "../../src/features/images/io/start-images.ts";
import { clusterHandlers } from "../../src/features/nodes/cluster-handlers.ts";
import { nodeHandlers } from "../../src/features/nodes/node-handlers.ts";
import { PodInputs } from "../../src/features/pod-inputs/io/pod-inputs.ts";
import { createTemplatePrestart } from "../../src/features/prestart/io/built-in-hooks.ts";
import { startSecrets } from "../../src/features/secrets/io/start-secrets.ts";
import { startRouteUsers } from "../../src/features/secrets/route-users.ts";
import { startServices } from "../../src/features/services/io/start-services.ts";
import { startTakeover } from "../../src/features/takeover/io/start-takeover.ts";
import { runVolumes } from "../../src/features/volumes/io/start-volumes.ts";
import { abortOnDispose, Cell, nodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { ClusterStore, maxClusterVersion } from "../../src/model/state/index.ts";
import { startAckLoop } from "../../src/node/acks/ack-loop.ts";
import { startAcks } from "../../src/node/acks/start-acks.ts";
import { blobHandlers } from "../../src/node/blob-handlers.ts";
import { DeployGate } from "../../src/node/consensus/deploy-gate.ts";
import { createSubmit } from "../../src/node/consensus/submit.ts";
import type { NodeContext } from "../../src/node/context.ts";
import type { PrestartHook } from "../../src/node/feature.ts";
import { resolveNodePaths } from "../../src/node/paths.ts";
import { orderPrestartHooks } from "../../src/node/prestart.ts";
import { decodeObservations } from "../../src/node/report/observe.ts";
import { startReportLoop } from "../../src/node/report/report-loop.ts";
import { readSettings } from "../../src/node/settings.ts";
import { startScheduler } from "../../src/node/start-scheduler.ts";
import { startDrainWatch } from "../../src/proxy/controller/drain-watch.ts";
import { startRouteLoop } from "../../src/proxy/controller/route-loop.ts";
import { emptyTable, type IndexedTable } from "../../src/proxy/table/indexed-table.ts";
import { ContentService } from "../../src/transport/blobs/index.ts";
import { createMemoryNetwork } from "../../src/transport/index.ts";
import { createNodeSigner } from "../../src/transport/io/pki/node-signer.ts";
import { clusterNode } from "../builders.ts";
import { createGossip, createLog } from "../daemon/memory-node.ts";
import { trustClock } from "../trusted-clock.ts";
import type { Host } from "./host.ts";

export type Cluster = Awaited<ReturnType<typeof startCluster>>;

const privateKey = await generateKeyPairFromSeed("Ed25519", hash("sha256", "n1", "buffer"));
const self = nodeId(peerIdFromPrivateKey(privateKey).toString());
const settings = readSettings({ name: "n1", listen: "127.0.0.1:7946" }, {});

export async function startCluster(host: Host, rules = maxClusterVersion) {
  const resources = new AsyncDisposableStack();
  const context = createContext(host, resources);
  const { state, observations, submit, signal, credentials } = context;
  const node = clusterNode("n1", { id: self });
  const { clusterId } = credentials;
  const founding = { clusterId, node, rules, addressRange: "10.56.0.0/16" };
  await submit({ kind: "bootstrap", ...founding }, { signal });

  const { pending } = await startScheduler(context);
  resources.use(startReleaseSaving(context));
  const facts = () => ({
    ...{ self, version: context.version, log: context.raft.status.get(), pending: pending.get() },
    ...{ state: state.get(), observations: observations.get(), nowMs: host.clock.now() },
  });
  const secrets = startSecrets(context);
  const images = startImages(context, host.registries);
  const volumes = resources.use(
    runVolumes({
      ...context,
      catchUp: context.raft.barrier,
      recordEvent: () => undefined,
      recordRefusal: () => undefined,
      findImage: images.find,
      beforeFilling: async () => undefined,
      dataDirectory: context.paths.data,
    }),
  );
  const forKubernetes = {
    facts,
    valueSets: secrets.valueSets,
    readApiAuthority: async () => "the certificate",
    recordAudit: () => undefined,
    pinImage: images.pin,
  };
  const pods = new PodInputs({
    ...context,
    ...forKubernetes,
    locations: {
      own: join(context.paths.run, "pods"),
      shared: join(context.paths.run, "shared"),
      prepareOwn: async () => true,
    },
    messageDirectory: context.paths.terminationMessages,
    signer: createNodeSigner(context.identity),
  });
  const skip: PrestartHook = async (request) => request;
  const prestart = orderPrestartHooks({
    templates: createTemplatePrestart(context),
    image: images.prestart,
    volumes,
    secrets: secrets.prestart,
    podInputs: (request, inner, options) =>
      request.pod ? pods.prepare(request, inner, options) : inner(request, options),
    labelMounts: (request, inner, options) => inner(request, options),
    ...{ logOrigin: skip, takeover: skip, volumesFrom: skip, fileSync: skip },
    ...{ httpPort: skip, hostPorts: skip },
  });
  const table = await startWorkloads(context, {
    prestart: (request, options) => host.hold(prestart(request, options)),
    ...{ images, secrets, volumes, pending },
  });

  const deps = { ...context, ...forKubernetes, ...secrets };
  const takeover = startTakeover(context);
  const handlers = {
    ...startServices(context, {
      ...{ facts, pending, pinImage: images.pin, findFiles: takeover.findFiles },
      checkSuccessor: volumes.checkSuccessor,
      assessData: async () => [],
      change: submit,
      hasQueuedChanges: () => false,
      checkStorageSupport: async () => ({ repositories: {} }),
      keepClaims: async () => undefined,
    }).handlers,
    ...bindHandlers(clusterHandlers, { ...deps, listAlerts: () => [] } as never),
    ...bindHandlers(nodeHandlers, deps as never),
    ...takeover.handlers,
    ...{ ...secrets.handlers, ...images.handlers, ...volumes.handlers },
    ...bindHandlers(backupHandlers, deps),
    ...bindHandlers(certificateBackupHandlers, deps as never),
    ...bindHandlers(automationBackupHandlers, deps),
    ...bindHandlers(objectBackupHandlers, { ...deps, addSavedClasses: async (saved) => saved }),
    ...bindHandlers(blobHandlers, context.content),
  };
  const { discoverOwners } = volumes;
  return {
    ...context,
    host,
    /** What a client in the daemon's process needs. Nothing here asks for logs, events or metrics. */
    api: { ...deps, handlers, discoverOwners, forKubernetes } as unknown as SyncDeps,
    keyService: secrets.keyService,
    /** The table that the proxy serves. */
    table,
    refreshPodFiles: () => pods.refresh({ signal }),
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** The log commits at once, and every cluster has a key of its own. */
function createContext(host: Host, resources: AsyncDisposableStack): NodeContext {
  const { clock } = host;
  const data = mkdtempSync(join(host.directory.path, "node-"));
  const paths = { ...resolveNodePaths(data), run: join(data, "run") };
  mkdirSync(paths.run);
  const store = new ClusterStore();
  const { state } = store;
  const raft = createLog(self, store);
  const gossip = createGossip(self);
  const network = createMemoryNetwork().join(self);
  const signal = abortOnDispose(resources);
  const keys = generateKeyPairSync("ed25519");
  const clusterKey = {
    generation: 0,
    clusterKeyPem: keys.privateKey.export({ type: "pkcs8", format: "pem" }),
    clusterPublicKey: keys.publicKey.export({ format: "jwk" }).x,
  };
  const clusterId = hash("sha256", data).slice(0, 12);
  const local = {
    ...{ self, settings, paths, store, state, raft, gossip, network, clock, signal, resources },
    version: "1.0.0",
    identity: { nodeId: self, privateKey },
    credentials: { clusterId },
    logger: silentLogger,
    random: seededRandom(1),
    expiryClock: trustClock(clock),
    removedBy: new Cell(undefined),
    ...{ isLeader: new Cell(true), isSettled: new Cell(true), isReady: new Cell(true) },
    deployGate: new DeployGate(state),
    trust: { activeRoot: () => clusterKey, clusterKeys: new Cell([clusterKey]) },
  };
  const gossiped = decodeObservations(gossip).cell;
  const acks = resources.use(startAcks({ ...local, log: raft.status, gossiped }));
  const { now } = clock;
  const runtime = new MemoryRuntime({ host: host.engine, nodeId: self, clusterId });
  const blobs = { store: createMemoryBlobStore(), voters: () => [self], nameOf: String };
  return {
    ...local,
    ...acks,
    submit: createSubmit({ ...local, ...acks, log: raft, now, tokenNow: now }),
    runtime: Object.assign(runtime, { volumes: host.volumes, images: host.imageStore }),
    content: new ContentService({ ...local, ...blobs }),
  } as unknown as NodeContext;
}

type Features = {
  readonly prestart: PrestartHook;
  readonly images: ReturnType<typeof startImages>;
  readonly secrets: ReturnType<typeof startSecrets>;
  readonly volumes: ReturnType<typeof runVolumes>;
  readonly pending: Awaited<ReturnType<typeof startScheduler>>["pending"];
};

/** Starts the route loop, the agent and the node's report. Returns the proxy's table. */
async function startWorkloads(context: NodeContext, features: Features) {
  const { runtime, resources, raft, signal } = context;
  const { prestart, images, secrets, volumes, pending } = features;
  const table = new Cell<IndexedTable>(emptyTable);
  const proxy = {
    setTable: async (next: IndexedTable) => {
      table.set(next);
      return { problems: [] };
    },
    problems: async () => [],
  };
  const ports = { httpPort: 80, httpsPort: 443 };
  const routeUsers: Parameters<typeof startRouteUsers>[0]["routeUsers"] = new Cell(undefined);
  resources.use(startRouteUsers({ ...context, valueSets: secrets.valueSets, routeUsers }));
  const routes = resources.use(startRouteLoop({ ...context, ...ports, proxy, routeUsers }));
  const confirmedIndex = context.confirmedRoutesIndex;
  const { drained } = resources.use(
    startDrainWatch({ ...context, confirmedIndex, inUse: async () => new Map() }),
  );
  const passes = async () => ({ kind: "passed" }) as const;
  const agent = resources.use(
    await startAgent({
      ...context,
      clusterId: context.credentials.clusterId,
      saveState: raft.saveApplied,
      ensureImage: images.ensure,
      run: async (request, options) => await runtime.run(await prestart(request, options), options),
      probes: { http: passes, tcp: passes },
      drained: (task) => drained.get().has(task.id),
      drainChanged: drained,
    }),
  );
  const puller = { ensureImage: images.ensure };
  const prefetch = resources.use(
    startImagePrefetch({ ...context, statuses: agent.statuses, runtime: puller }),
  );
  const { cpuMillis, memoryBytes, os, arch, version } = await runtime.info({ signal });
  const acked = {
    ...context,
    ...{ routesIndex: routes.routesIndex, awaited: routes.awaited, log: raft.status },
    ...{ usage: new Cell(undefined), volumes: volumes.probes, digest: () => undefined },
  };
  resources.use(startAckLoop(acked));
  resources.use(
    startReportLoop({
      ...acked,
      fixed: {
        ...{ skeinVersion: context.version, rules: maxClusterVersion, ...ports },
        ...{ runtime: "docker", runtimeVersion: version, platform: { os, arch } },
        capacity: { cpuMillis, memoryBytes },
      },
      statuses: agent.statuses,
      hasListed: agent.hasListed,
      isEngineSilent: agent.isEngineDown,
      images: prefetch.images,
      dataChecks: volumes.dataChecks,
      pending,
      portProblems: routes.problems,
      portAddresses: new Cell(undefined),
      isDialOutOnly: new Cell(false),
      eventsHead: new Cell(0),
      isLogPositionNeeded: () => false,
      warnings: () => [],
      publish: (body) => context.gossip.publish(body),
    }),
  );
  return table;
}
