// A daemon in the storage simulation.

import { type Agent, startAgent, startImagePrefetch } from "../../src/agent/index.ts";
import type { ContainerRequest } from "../../src/agent/runtime/index.ts";
import type { DataNodes } from "../../src/features/backups/release-data/save-steps.ts";
import type { ReplicatorDeps } from "../../src/features/replication/replicator/deps.ts";
import type { Replicator } from "../../src/features/replication/replicator/replicator.ts";
import { createShutdownSteps } from "../../src/features/replication/shutdown-steps.ts";
import { startShutdownEndLoop } from "../../src/features/shutdown/end-loop.ts";
import { prepareDaemonStop, runShutdownSequence } from "../../src/features/shutdown/sequence.ts";
import { type Abortable, Cell, messageOf, silentLogger } from "../../src/lib/index.ts";
import { ClusterStore, maxClusterVersion, noObservations } from "../../src/model/state/index.ts";
import { startAckLoop } from "../../src/node/acks/ack-loop.ts";
import { startAcks } from "../../src/node/acks/start-acks.ts";
import type { ReplicationStatus } from "../../src/node/acks/upstream.ts";
import { watchSettled } from "../../src/node/consensus/settled.ts";
import { createSubmit } from "../../src/node/consensus/submit.ts";
import { type FenceWatch, startFenceWatch } from "../../src/node/fencing/fence-watch.ts";
import { runWithLease } from "../../src/node/fencing/run-with-lease.ts";
import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import { startReportLoop } from "../../src/node/report/report-loop.ts";
import { HostShutdown } from "../../src/node/shutdown/host-shutdown.ts";
import type { RaftStatus } from "../../src/raft/index.ts";
import { type SchedulerLoop, startSchedulerLoop } from "../../src/scheduler/index.ts";
import type { PeerNetwork } from "../../src/transport/index.ts";
import { never, type SimProcess } from "../gossip/process.ts";
import { startReleaseSaving } from "../release-saving.ts";
import type { StorageContext } from "./context.ts";
import { type DaemonVolumes, startDaemonVolumes } from "./daemon-volumes.ts";
import type { StorageEngine } from "./engine.ts";

export type ReplicationParts = Pick<ReplicatorDeps, "store" | "peers"> & {
  readonly watchdog: WatchdogClient;
};

type Options = {
  readonly replication: ReplicationParts | undefined;
  readonly watchdog: WatchdogClient | undefined;
  readonly dataNodes: DataNodes | undefined;
  readonly process: SimProcess;
  readonly engine: StorageEngine;
  readonly network: PeerNetwork;
  readonly dataDirectory: string;
  readonly snapshot: { readonly bytes: Uint8Array; readonly index: number };
  /** Resolves once this node has applied the entry. Without `data` it is a read barrier. */
  readonly propose: (data: Uint8Array | undefined, options: Abortable) => Promise<number>;
  readonly publish: (report: Uint8Array) => void;
  /** Called before the prestart hooks. The result is disposed of after the start. */
  readonly onPrestart: (request: ContainerRequest) => Disposable;
};

/** One daemon process: the production state machine, scheduler, agent, reports and volumes. */
export class StorageDaemon {
  readonly store = new ClusterStore();
  readonly gossiped = new Cell(noObservations);
  readonly log = new Cell<ReplicationStatus>({
    leader: undefined,
    feeder: undefined,
    term: 0,
    appliedIndex: 0,
    voters: [],
    learners: [],
  });
  readonly isLeader = new Cell(false);
  readonly shutdown = new HostShutdown();
  readonly process: SimProcess;
  readonly content: DaemonVolumes["content"];
  readonly volumes: DaemonVolumes["volumes"];
  readonly parts;
  scheduler: SchedulerLoop | undefined;
  replicator: Replicator | undefined;
  fence: FenceWatch | undefined;
  #agent: Agent | undefined;
  /** Leadership is never transferred: the cluster elects a successor within a tick. */
  readonly #raftStatus = new Cell<RaftStatus>({
    ...this.log.get(),
    commitIndex: 0,
    votersOutgoing: [],
    hasQuorum: true,
    isSettled: true,
    slowWriteMs: undefined,
  });
  readonly #storage: DaemonVolumes;
  /** The number of containers between their first prestart hook and their start. */
  starting = 0;
  readonly #context: StorageContext;
  readonly #options: Options;

  constructor(context: StorageContext, options: Options) {
    this.#context = context;
    this.#options = options;
    const { process, engine, network, snapshot, propose, dataDirectory } = options;
    const { store, gossiped, isLeader, log } = this;
    const { id: self, clock } = process;
    const { state } = store;
    const { signal } = new AbortController();
    const logger = silentLogger;
    const catchUp = (abortable: Abortable) => propose(undefined, abortable);
    store.restore(snapshot.bytes, snapshot.index);
    this.process = process;
    const { observations, deliverAcks } = startAcks({
      self,
      state,
      gossiped,
      isLeader,
      log,
      network,
      clock,
      logger,
    });
    this.parts = {
      deliverAcks,
      self,
      state,
      observations,
      isLeader,
      clock,
      logger,
      random: context.random,
      runtime: engine.connect(process, state.get().clusterId),
      isSettled: watchSettled({ barrier: catchUp, clock, logger, signal }),
      submit: createSubmit({
        self,
        store,
        observations,
        log: { propose },
        now: clock.now,
        tokenNow: clock.now,
      }),
    };
    this.#storage = startDaemonVolumes(context, {
      ...this.parts,
      network,
      catchUp,
      dataDirectory,
      hasPools: options.replication !== undefined,
    });
    startReleaseSaving(this.parts, options.dataNodes);
    this.content = this.#storage.content;
    this.volumes = this.#storage.volumes;
    this.#start().catch((error: unknown) => context.time.reportViolation(messageOf(error)));
  }

  setQuorum(hasQuorum: boolean): void {
    if (!hasQuorum && this.isLeader.get()) this.isLeader.set(false);
    this.#raftStatus.set({ ...this.#raftStatus.get(), hasQuorum });
  }

  /** Resolves when the host may go down. */
  async prepareShutdown(options: Abortable): Promise<void> {
    this.shutdown.isActive.set(true);
    await runShutdownSequence(this.#sequenceDeps(), options);
  }

  prepareStop(options: Abortable): Promise<void> {
    return prepareDaemonStop(this.#sequenceDeps(), "absence", options);
  }

  #sequenceDeps() {
    const { parts, shutdown } = this;
    const raft = { status: this.#raftStatus, transferLeadership: never };
    const tasks = {
      areInUse: async () => false,
      areStopped: () => this.#agent?.isSuspended === true,
    };
    return { ...parts, shutdown, raft, tasks };
  }

  crash(): void {
    this.process.isUp = false;
    void this.parts.runtime[Symbol.asyncDispose]();
    void this.#options.network[Symbol.asyncDispose]();
  }

  async #start(): Promise<void> {
    const { parts } = this;
    const context = this.#context;
    const scheduler = await startSchedulerLoop(parts);
    this.scheduler = scheduler;
    const { replication, watchdog } = this.#options;
    const fence = replication
      ? await this.#replicate(replication)
      : watchdog && this.#startFence(watchdog);
    const run = fence ? runWithLease(parts.runtime, fence) : parts.runtime.run.bind(parts.runtime);
    const agent = await startAgent({
      ...parts,
      clusterId: parts.state.get().clusterId,
      saveState: async () => undefined,
      probes: { http: never, tcp: never },
      drained: () => true,
      ...(fence && { fencedOff: fence.fencedOff }),
      taskMode: this.shutdown.taskMode,
      drainChanged: new Cell(0),
      run: async (request, options) => {
        using _check = this.#options.onPrestart(request);
        this.starting += 1;
        try {
          return await run(await this.#storage.prestart(request, options), options);
        } catch (error) {
          context.trace.line(() => `${parts.self} refuses ${request.name}: ${messageOf(error)}`);
          if (!options.signal.aborted) context.count("wait: start refused");
          throw error;
        } finally {
          this.starting -= 1;
        }
      },
    });
    this.#agent = agent;
    startShutdownEndLoop({ ...parts, shutdown: this.shutdown, isReady: parts.isSettled });
    this.#report(agent);
  }

  #startFence(watchdog: WatchdogClient): FenceWatch {
    const barrier = (options: Abortable) => this.#options.propose(undefined, options);
    return startFenceWatch({ ...this.parts, watchdog, barrier });
  }

  async #replicate(replication: ReplicationParts): Promise<FenceWatch> {
    const fence = this.#startFence(replication.watchdog);
    const raft = { status: new Cell({ voters: [1, 2, 3] }) };
    this.replicator = await this.#storage.replicate({ ...replication, raft, fence });
    this.fence = fence;
    for (const step of createShutdownSteps(this.parts, this.replicator))
      this.shutdown.addStep(step);
    return fence;
  }

  #report({ statuses, hasListed, isEngineDown }: Agent): void {
    const { parts } = this;
    const { kind, version, os, arch, cpuMillis, memoryBytes } = this.#options.engine.backend.info;
    const acked = {
      ...parts,
      routesIndex: { get: () => parts.state.get().index, subscribe: () => () => undefined },
      awaited: new Cell([]),
      log: this.log,
      usage: new Cell(undefined),
      volumes: this.volumes.probes,
      digest: () => undefined,
    };
    startAckLoop(acked);
    startReportLoop({
      ...acked,
      fixed: {
        skeinVersion: "sim",
        rules: maxClusterVersion,
        runtime: kind,
        runtimeVersion: version,
        platform: { os, arch },
        capacity: { cpuMillis, memoryBytes },
        httpPort: 80,
      },
      ...(this.replicator && { replication: this.replicator.report }),
      statuses,
      hasListed,
      isEngineSilent: isEngineDown,
      images: startImagePrefetch({ ...parts, statuses }).images,
      dataChecks: this.volumes.dataChecks,
      publish: this.#options.publish,
      eventsHead: new Cell(0),
      pending: new Cell(new Map()),
      portProblems: new Cell([]),
      portAddresses: new Cell(undefined),
      isDialOutOnly: new Cell(false),
      isLogPositionNeeded: () => false,
      warnings: () => [],
    });
  }
}
