// Assembles a daemon from the production Raft, gossip, scheduler, agent and route loops, on
// simulated IO.

import {
  type Agent,
  type HealthProbeResult,
  startAgent,
  startImagePrefetch,
} from "../../src/agent/index.ts";
import type { ContainerRuntime } from "../../src/agent/runtime/index.ts";
import {
  type ChangeOutcome,
  ChangeQueue,
  ChangeSubmitter,
  decodeQueue,
  emptyQueue,
  isQueueableCommand,
  type QueuedChange,
} from "../../src/features/offline-queue/index.ts";
import type { Replicator } from "../../src/features/replication/replicator/replicator.ts";
import { type Gossip, startGossip } from "../../src/gossip/index.ts";
import { Cell, type Logger, type NodeId, type ReadableCell } from "../../src/lib/index.ts";
import type { NodeWarning } from "../../src/model/reasons/schemas.ts";
import {
  ClusterStore,
  type Command,
  formatAuthor,
  type Observations,
} from "../../src/model/state/index.ts";
import type { KeyReport } from "../../src/model/state/keys/keyring.ts";
import { startAckLoop } from "../../src/node/acks/ack-loop.ts";
import { startAcks } from "../../src/node/acks/start-acks.ts";
import { startClusterVersionLoop } from "../../src/node/consensus/cluster-version-loop.ts";
import { watchDigests } from "../../src/node/consensus/digest-watch.ts";
import { watchLeadership } from "../../src/node/consensus/leadership.ts";
import { createLagCheck, trackLogHead } from "../../src/node/consensus/log-head.ts";
import { watchSettled } from "../../src/node/consensus/settled.ts";
import { createSubmit } from "../../src/node/consensus/submit.ts";
import { startVoterLoop } from "../../src/node/consensus/voter-loop.ts";
import type { NodeContext, Trust } from "../../src/node/context.ts";
import { type FenceWatch, startFenceWatch } from "../../src/node/fencing/fence-watch.ts";
import { runWithLease } from "../../src/node/fencing/run-with-lease.ts";
import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import type { DiskCheck } from "../../src/node/identity/stale-disk/disk-check.ts";
import { gateBarrier, gateTransport } from "../../src/node/identity/stale-disk/raft-gates.ts";
import { watchMembers } from "../../src/node/members.ts";
import { decodeObservations } from "../../src/node/report/observe.ts";
import { startReportLoop } from "../../src/node/report/report-loop.ts";
import { startDrainWatch } from "../../src/proxy/controller/drain-watch.ts";
import { startRouteLoop } from "../../src/proxy/controller/route-loop.ts";
import { watchRoutingReadiness } from "../../src/proxy/controller/routing-readiness.ts";
import { type RaftRunner, startRaft } from "../../src/raft/index.ts";
import { type SchedulerLoop, startSchedulerLoop } from "../../src/scheduler/index.ts";
import type { PeerNetwork } from "../../src/transport/index.ts";
import { never, type SimProcess } from "../gossip/process.ts";
import { simSigner } from "../gossip/signer.ts";
import type { MemoryDisk } from "../memory-disk.ts";
import { startReleaseSaving } from "../release-saving.ts";
import type { DaemonVolumes, VolumeNode } from "../storage/daemon-volumes.ts";
import type { SimClusterContext } from "./context.ts";
import type { SimEngine } from "./engine.ts";
import { decodeOnce } from "./report-cache.ts";
import type { SimProxy } from "./sim-proxy.ts";

export const clusterId = "sim";

/** Adds volumes and their replication to a starting daemon. */
export type StartStorage = (
  node: VolumeNode & {
    readonly runtime: ContainerRuntime;
    readonly raft: RaftRunner;
    readonly fence: FenceWatch;
  },
) => Promise<DaemonVolumes & { readonly replicator: Replicator }>;

/** Adds the custody and rotation of the cluster key to a starting daemon. */
export type StartKeys = (
  node: Pick<
    NodeContext,
    | "self"
    | "state"
    | "observations"
    | "isLeader"
    | "network"
    | "raft"
    | "submit"
    | "clock"
    | "logger"
  >,
) => Pick<Trust, "mayVote"> & { readonly report: ReadableCell<KeyReport | undefined> };

/** Adds the check for a stale disk to a starting daemon. */
export type OpenDiskCheck = (
  node: Pick<NodeContext, "self" | "network" | "state" | "clock" | "random" | "logger">,
) => DiskCheck;

/** The parts of a host that its daemon uses. */
type DaemonHost = {
  readonly id: NodeId;
  readonly process: SimProcess;
  readonly disk: MemoryDisk;
  readonly engine: SimEngine;
  readonly proxy: SimProxy;
  readonly watchdog: WatchdogClient;
  readonly maxClusterVersion: number;
  readonly startStorage: StartStorage | undefined;
  readonly startKeys: StartKeys | undefined;
  readonly openDiskCheck: OpenDiskCheck | undefined;
  /** Registers a callback for when this daemon process ends. */
  onEnd(run: () => void): void;
};

/** A user's decision about a rejected queued change. */
export type Decision = "cancel" | "retry";

export type SimDaemon = {
  readonly store: ClusterStore;
  readonly raft: RaftRunner;
  readonly gossip: Gossip;
  readonly connected: PeerNetwork["connected"];
  readonly observations: ReadableCell<Observations>;
  readonly isLeader: ReadableCell<boolean>;
  readonly isSettled: ReadableCell<boolean>;
  readonly scheduler: SchedulerLoop;
  readonly agent: Agent;
  readonly replicator: Replicator | undefined;
  /** Submits a change as the API does: without a quorum it may be queued. */
  change(command: Command, author: string): Promise<ChangeOutcome>;
  /** The changes queued on this node. */
  readonly queuedChanges: ReadableCell<readonly QueuedChange[]>;
  /** Cancels or releases a rejected change. */
  decide(number: number, decision: Decision): Promise<unknown>;
  warnings(): readonly NodeWarning[];
  /** The number of its own acks that it has sent. */
  countAcks(): number;
};

/**
 * Wires up what the production daemon does, except libp2p, certificates and the API. The proxy,
 * engine and disk are simulated. Everything stops when the process's clock does.
 */
export async function startSimDaemon(
  context: SimClusterContext,
  host: DaemonHost,
  { isFirst, seeds }: { readonly isFirst: boolean; readonly seeds: readonly NodeId[] },
): Promise<SimDaemon> {
  const { timing, random, links } = context;
  const { process, id: self } = host;
  const { clock } = process;
  const logger = createTraceLogger(context, host);
  const { signal } = new AbortController();
  const store = new ClusterStore();
  const admitted = watchMembers({ self, seeds, state: store.state });
  const network = links.join(process, (node) => admitted.get().has(node));
  const knownHead = new Cell(0);
  const diskCheck = host.openDiskCheck?.({
    self,
    network,
    state: store.state,
    clock,
    random,
    logger,
  });
  const transport = links.transport(process, network);
  const raft = await startRaft({
    self,
    storage: host.disk.open(process),
    stateMachine: store,
    transport: diskCheck ? gateTransport(transport, diskCheck) : transport,
    clock,
    random,
    logger,
    timing: timing.raft,
    bootstrap: isFirst,
    extraSources: () => [...admitted.get()],
    knownHead,
    snapshots: timing.snapshots,
    ...(timing.feedLimits && { feedLimits: timing.feedLimits }),
    onFatal: (error) => {
      if (diskCheck?.explainsRaftFailure(error)) return;
      context.reportViolation(`${self} has lost its log: ${String(error)}`);
    },
    nextTurn: (run) => context.queue.after(0, () => process.dispatch(run)),
  });
  diskCheck?.start(() => raft.status.get().voters);
  admitted.subscribe(() => links.admissionChanged(self));
  const gossip = await startSimGossip(context, host, {
    network,
    admitted,
    lastContactMs: (node) => raft.lastContactMs(node),
    logger,
  });
  const { cell: gossiped } = decodeObservations(gossip, decodeOnce);
  trackLogHead(knownHead, gossiped);
  const state = store.state;
  const barrier: RaftRunner["barrier"] = (options) => raft.barrier(options);
  const gated = diskCheck
    ? { barrier: gateBarrier(raft, diskCheck), signal: diskCheck.staleSignal }
    : { barrier, signal };
  const isLeader = watchLeadership({ status: raft.status, ...gated }, { self, clock, ...gated });
  const node = { self, state, isLeader, network, log: raft.status, clock, random, logger };
  const { observations, deliverAcks, confirmedRoutesIndex } = startAcks({ ...node, gossiped });
  const now = () => clock.now();
  const submit = createSubmit({ self, store, log: raft, observations, now, tokenNow: now });
  const queue = openChangeQueue(host.disk);
  const changeSubmitter = new ChangeSubmitter({
    queue,
    state: store.state,
    log: raft.status,
    submit,
    clock,
    random,
    logger,
  });
  const digests = watchDigests({ self, store, observations, logger });
  const keys = host.startKeys?.({ ...node, observations, raft, submit });
  const mayVote = keys?.mayVote ?? (async () => true);
  startVoterLoop({ self, raft, state, observations, mayVote, clock, logger });
  startClusterVersionLoop({ isLeader, state, observations, submit, clock, logger });
  const scheduler = await startSchedulerLoop({
    isLeader,
    state,
    observations,
    submit,
    clock,
    random,
    logger,
  });
  const fence = startFenceWatch({
    self,
    state,
    observations,
    submit,
    barrier,
    watchdog: host.watchdog,
    clock,
    logger,
  });
  const isSettled = watchSettled({ ...gated, clock, logger });
  startReleaseSaving({ ...node, observations, isSettled, submit });
  const proxy = host.proxy.clientFor(process);
  const tableIndex = proxy.previous?.head.stateIndex ?? 0;
  const isReady = watchRoutingReadiness({
    self,
    state,
    observations,
    isSettled,
    tableIndex,
    clock,
    signal,
  });
  const routes = startRouteLoop({
    self,
    state,
    observations,
    proxy,
    configureProxy: proxy.configure,
    isReady,
    clock,
    logger,
  });
  const { inUse } = proxy;
  const draining = startDrainWatch({
    ...node,
    observations,
    confirmedIndex: confirmedRoutesIndex,
    inUse,
  });
  const runtime = host.engine.clientFor(process);
  host.onEnd(() => void runtime[Symbol.asyncDispose]());
  const tcp = async ({ port }: { readonly port: number }): Promise<HealthProbeResult> =>
    host.engine.isListening(port)
      ? { kind: "passed" }
      : { kind: "failed", message: "The port is not open yet." };
  const storage = await host.startStorage?.({
    ...node,
    observations,
    isSettled,
    submit,
    catchUp: barrier,
    runtime,
    raft,
    fence,
  });
  const run = runWithLease(runtime, fence);
  const agent = await startAgent({
    self,
    clusterId,
    state,
    saveState: () => raft.saveApplied(),
    runtime,
    run: async (request, options) =>
      await run(storage ? await storage.prestart(request, options) : request, options),
    probes: { http: () => never(), tcp },
    isSettled,
    drained: (task) => draining.drained.get().has(task.id),
    drainChanged: draining.drained,
    fencedOff: fence.fencedOff,
    clock,
    logger,
  });
  const info = await runtime.info({ signal }).catch(() => host.engine.memory.info);
  const digest = () => store.digest;
  let acksSent = 0;
  startAckLoop({
    ...node,
    ...routes,
    observations,
    deliverAcks: (acks, options) => {
      acksSent += 1;
      return deliverAcks(acks, options);
    },
    digest,
    volumes: storage?.volumes.probes ?? new Cell([]),
    usage: new Cell(undefined),
  });
  const isAnyNodeLagging = createLagCheck({ state, observations, isLeader });
  startReportLoop({
    self,
    fixed: {
      skeinVersion: "sim",
      rules: host.maxClusterVersion,
      runtime: info.kind,
      runtimeVersion: info.version,
      platform: { os: info.os, arch: info.arch },
      capacity: { cpuMillis: info.cpuMillis, memoryBytes: info.memoryBytes },
      httpPort: 80,
    },
    state,
    ...(storage && { replication: storage.replicator.report }),
    ...(storage && { dataChecks: storage.volumes.dataChecks }),
    ...(keys && { keys: keys.report }),
    ...(diskCheck && { stalePeers: diskCheck.stalePeers }),
    statuses: agent.statuses,
    hasListed: agent.hasListed,
    routesIndex: routes.routesIndex,
    awaited: routes.awaited,
    eventsHead: new Cell(0),
    log: raft.status,
    isDialOutOnly: new Cell(false),
    portAddresses: new Cell(undefined),
    portProblems: new Cell([]),
    warnings: () => [],
    isEngineSilent: agent.isEngineDown,
    usage: new Cell(undefined),
    images: startImagePrefetch({ self, state, statuses: agent.statuses, runtime, clock, logger })
      .images,
    digest,
    isLogPositionNeeded: () => isAnyNodeLagging() || digests.hasDiverged(),
    pending: new Cell(new Map()),
    publish: (body) => gossip.publish(body),
    clock,
  });
  return {
    store,
    raft,
    gossip,
    connected: network.connected,
    observations,
    isLeader,
    isSettled,
    scheduler,
    agent,
    replicator: storage?.replicator,
    change: (command, author) =>
      isQueueableCommand(command)
        ? changeSubmitter.submit(command, { author, mayQueue: true, signal })
        : submit(command, { author, signal }),
    queuedChanges: queue.changes,
    decide: (number, decision) =>
      changeSubmitter[decision](number, { author: formatAuthor(undefined) }),
    warnings: () => digests.warnings(),
    countAcks: () => acksSent,
  };
}

function openChangeQueue(disk: MemoryDisk): ChangeQueue {
  const stored = disk.queuedChanges === undefined ? undefined : decodeQueue(disk.queuedChanges);
  return new ChangeQueue(stored ?? emptyQueue, (bytes) => {
    disk.queuedChanges = bytes;
  });
}

function startSimGossip(
  { random, timing }: SimClusterContext,
  { id, process, disk }: DaemonHost,
  parts: {
    readonly network: PeerNetwork;
    readonly admitted: ReadableCell<ReadonlySet<NodeId>>;
    readonly lastContactMs: (node: NodeId) => number | undefined;
    readonly logger: Logger;
  },
): Promise<Gossip> {
  const incarnation = {
    load: () => disk.incarnation,
    save: (value: number) => {
      disk.incarnation = value;
    },
  };
  return startGossip({
    ...parts,
    signer: simSigner(id),
    incarnation,
    clock: process.clock,
    random,
    timing: timing.gossip,
  });
}

/** Writes the daemon's log to the trace. */
function createTraceLogger({ trace }: SimClusterContext, { id }: DaemonHost): Logger {
  const line = (fields: Readonly<Record<string, unknown>>, message: string) =>
    trace(() => `${id} logs: ${message} ${JSON.stringify(fields)}`);
  const logger: Logger = {
    debug: () => undefined,
    info: line,
    warn: line,
    error: line,
    child: () => logger,
  };
  return logger;
}
