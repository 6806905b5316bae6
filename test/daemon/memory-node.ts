import { once } from "node:events";
import { mkdir } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { MemoryHost, MemoryRuntime } from "../../src/agent/runtime/index.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import { startApi } from "../../src/daemon/start-api.ts";
import { startFeatures } from "../../src/daemon/start-features.ts";
import { openAudit } from "../../src/features/audit/io/start-audit.ts";
import { startEvents } from "../../src/features/events/io/start-events.ts";
import { Cell, type Clock, type NodeId, silentLogger } from "../../src/lib/index.ts";
import { type ClusterStore, maxClusterVersion } from "../../src/model/state/index.ts";
import { startAcks } from "../../src/node/acks/start-acks.ts";
import { DeployGate } from "../../src/node/consensus/deploy-gate.ts";
import { PolicyGate } from "../../src/node/consensus/policy-gate.ts";
import { createSubmit } from "../../src/node/consensus/submit.ts";
import type { DaemonOptions, LocalContext, NodeContext } from "../../src/node/context.ts";
import { DaemonLog } from "../../src/node/log-output.ts";
import { openNode } from "../../src/node/open-node.ts";
import { TokenClock } from "../../src/node/pki/token-clock.ts";
import { decodeObservations } from "../../src/node/report/observe.ts";
import { readSettings } from "../../src/node/settings.ts";
import { startBlobs } from "../../src/node/start-blobs.ts";
import { createMemoryNetwork } from "../../src/transport/index.ts";
import { listHeldKeys } from "../../src/transport/io/pki/cluster-key.ts";
import { memoryVolumes } from "../agent/runtime/memory-volumes.ts";
import { clusterNode } from "../builders.ts";
import { shortDirectory, type TestScope } from "../e2e/directory.ts";
import { freePort } from "../proxy/fixtures/harness.ts";

/**
 * The leader `n1` of a cluster of one, with all of its real features and its API socket. Raft,
 * gossip, the proxy and the engine are replaced, so it runs on any clock and needs no privileges.
 */
export async function startMemoryNode(t: TestScope, clock: Clock) {
  const resources = new AsyncDisposableStack();
  const dataDir = shortDirectory(t);
  t.teardown(() => resources.disposeAsync());
  const { signal } = new AbortController();
  const listen = `127.0.0.1:${await freePort()}`;
  const settings = readSettings(
    { name: "n1", dataDir, listen },
    { SKEIN_NAMES: "off", SKEIN_ISSUER: "local", SKEIN_IMAGE_UPDATE_CHECK: "off" },
  );
  const options = { settings, version: "1.0.0", logger: silentLogger, signal };
  const daemon = { ...options, mainPath: dataDir, daemonLog: new DaemonLog("info") };
  const local = { ...(await openNode(daemon as DaemonOptions, resources)), clock };
  await mkdir(local.paths.log, { recursive: true });
  const audit = await openAudit(local);
  const events = await startEvents(local, audit);
  const context = await createContext(local);
  const node = clusterNode("n1", { id: local.self, address: listen });
  const { clusterId } = local.credentials;
  await context.submit({ kind: "bootstrap", clusterId, node, rules: maxClusterVersion }, options);
  await startApi(context, { ...(await startFeatures(context, events)), audit, events });
  context.hasStarted.set(true);
  return { context, client: createApiClient(socketTransport(local.paths.apiSocket)) };
}

async function createContext(local: LocalContext): Promise<NodeContext> {
  const { self, store, state, credentials, clock, resources } = local;
  const raft = createLog(self, store);
  const gossip = createGossip(self);
  const gossiped = decodeObservations(gossip).cell;
  const network = createMemoryNetwork().join(self);
  const isLeader = new Cell(true);
  const acks = resources.use(
    startAcks({ ...local, network, isLeader, log: raft.status, gossiped }),
  );
  const policyGate = new PolicyGate({ ...local, barrier: raft.barrier });
  const deployGate = new DeployGate(state);
  const now = () => clock.now();
  const host = await createHost(local);
  const runtime = new MemoryRuntime({ host, nodeId: self, clusterId: credentials.clusterId });
  const parts = { ...local, ...acks, raft, gossip, network, isLeader, policyGate, deployGate };
  const context = {
    ...parts,
    libp2p: network,
    proxy: createProxy(),
    runtime: Object.assign(runtime, { volumes: memoryVolumes().store }),
    runtimeKind: "docker",
    submit: createSubmit({ ...parts, log: raft, now, tokenNow: now }),
    tokenClock: resources.use(new TokenClock(local)),
    diskCheck: { stalePeers: new Cell(undefined) },
    isSettled: new Cell(true),
    isReady: new Cell(true),
    settlingSinceMs: 0,
    trust: {
      warnings: () => [],
      credentials: new Cell(credentials),
      rootsRevision: new Cell(0),
      activeRoot: () => ({ ...credentials, generation: 0 }),
      clusterKeys: new Cell(listHeldKeys(local.membership.clusterKey)),
    },
  } as unknown as NodeContext;
  return { ...context, content: await startBlobs(context) };
}

/** All ports of its containers lead to one listener, which answers the agent's probes. */
async function createHost({ clock, resources }: LocalContext): Promise<MemoryHost> {
  const listener = createServer((socket) => socket.on("error", () => undefined).resume());
  await once(listener.listen(0, "127.0.0.1"), "listening");
  resources.defer(() => void listener.close());
  const { port } = listener.address() as AddressInfo;
  const host: MemoryHost = new MemoryHost({
    clock,
    program: ({ containerId, print }) => {
      for (const endpoint of host.find(containerId)?.endpoints ?? [])
        Object.assign(endpoint, { port });
      print("stdout", "hello");
    },
  });
  return host;
}

/** Commits every entry at once. */
export function createLog(self: NodeId, store: ClusterStore) {
  const members = { leader: self, voters: [self], votersOutgoing: [], learners: [] };
  const fixed = { ...members, term: 1, feeder: undefined, hasQuorum: true, isSettled: true };
  const status = new Cell({ ...fixed, commitIndex: 0, appliedIndex: 0 });
  return {
    status,
    propose: async (data: Uint8Array) => {
      // Like Raft, it never applies an entry inside the call that proposes it.
      await Promise.resolve();
      const index = store.state.get().index + 1;
      store.apply({ index, term: 1, data });
      status.set({ ...fixed, commitIndex: index, appliedIndex: index });
      return index;
    },
    barrier: async () => undefined,
    saveApplied: async () => undefined,
    announce: () => undefined,
  };
}

export function createGossip(self: NodeId) {
  const records = new Cell<ReadonlyMap<NodeId, { readonly body: Uint8Array }>>(new Map());
  return {
    members: new Cell(new Map([[self, { status: "alive", sinceMs: 0 } as const]])),
    records,
    publish: (body: Uint8Array) => records.set(new Map([[self, { body }]])),
    unreached: () => [],
    warnings: () => [],
  };
}

/** Accepts every table, and sees no traffic. */
function createProxy() {
  const nothing = async () => undefined;
  const none = async () => [];
  return {
    configuration: {},
    isAttached: true,
    pid: new Cell(0),
    discovery: new Cell(undefined),
    outage: new Cell(undefined),
    warnings: () => [],
    endHotRestart: () => undefined,
    configure: nothing,
    setKeys: nothing,
    setTable: async () => ({ version: 1, problems: [] }),
    inUse: async () => new Map(),
    takeDemand: async () => ({}),
    takeTraffic: async () => ({ spanMs: 1_000, routes: [] }),
    takeRefusals: none,
    problems: none,
    listOldProxies: none,
    selectAccessLogs: none,
    readAccessLog: nothing,
    logLevel: async () => ({ level: "info" }),
  };
}
