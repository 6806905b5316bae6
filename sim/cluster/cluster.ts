// A simulated cluster: hosts, the network between them, and client requests, in virtual time.

import type { ChangeOutcome } from "../../src/features/offline-queue/index.ts";
import type { NodeId, Random } from "../../src/lib/index.ts";
import { messageOf } from "../../src/lib/index.ts";
import type { ClusterState, Command } from "../../src/model/state/index.ts";
import { emptyClusterState, formatAuthor } from "../../src/model/state/index.ts";
import { SimClusterNetwork } from "../cluster-network.ts";
import type { SimProcess } from "../gossip/process.ts";
import { VirtualTime } from "../virtual-time.ts";
import type { SimClusterContext } from "./context.ts";
import type { SimDaemon } from "./daemon.ts";
import { SimHost } from "./host.ts";
import type { ClusterSwarmConfig } from "./swarm.ts";

export type SimClusterOptions = {
  readonly swarm: ClusterSwarmConfig;
  /** Pads node ids, which are short by default to keep traces readable. */
  readonly idLength?: number;
  readonly engineRandom?: Random;
  readonly random: Random;
  readonly trace: (text: () => string) => void;
  readonly onDaemon: (host: SimHost, daemon: SimDaemon) => void;
  /** Called when a client submits a command. */
  readonly onRequest: (host: SimHost, command: Command, author: string) => void;
  readonly onResponse: (host: SimHost, command: Command, outcome: ChangeOutcome) => void;
};

/** After this long without a fault, all members see a node as alive. */
export const convergedMs = 20_000;

/** Hosts that run Skein's whole control loop. */
export class SimCluster extends VirtualTime {
  readonly links: SimClusterNetwork;
  readonly hosts: readonly SimHost[];
  readonly context: SimClusterContext;
  /** The newest committed state on any node. */
  committed: ClusterState = emptyClusterState;
  readonly #options: SimClusterOptions;
  /** Client requests that await a response. */
  readonly #pending = new Set<{ readonly process: SimProcess }>();

  constructor(options: SimClusterOptions) {
    super();
    const { swarm, random, trace, onDaemon } = options;
    this.#options = options;
    const { queue } = this;
    this.links = new SimClusterNetwork({ queue, random, conditions: swarm.conditions, trace });
    this.context = {
      queue,
      random,
      links: this.links,
      timing: swarm.timing,
      trace,
      reportViolation: (text) => this.reportViolation(text),
      markPendingWork: () => {
        this.markPendingWork();
      },
    };
    this.hosts = Array.from({ length: swarm.nodes }, (_, at) => {
      const clockRate = 1 + swarm.clockSkew * (2 * random.next() - 1);
      const { cpuMillis, busyRate } = swarm;
      const wallErrorMs = Math.round(swarm.wallErrorMs * (2 * random.next() - 1));
      const clocks = { clockRate, wallErrorMs };
      return new SimHost(this.context, {
        name: `n${at}`.padEnd(options.idLength ?? 0, "x"),
        cpuMillis,
        ...clocks,
        busyRate,
        engineRandom: options.engineRandom ?? random,
        onDaemon,
      });
    });
  }

  get awake(): readonly SimHost[] {
    return this.hosts.filter(({ isAwake }) => isAwake);
  }

  /** The leader with the highest term. */
  get leader(): SimHost | undefined {
    return this.awake
      .filter(({ daemon }) => daemon?.isLeader.get())
      .toSorted((a, b) => termOf(b) - termOf(a))[0];
  }

  /** Submits a command to a node as the API does, and reports its outcome. */
  submit(
    host: SimHost,
    command: Command,
    {
      author = formatAuthor(undefined),
      onOutcome = () => undefined,
    }: { readonly author?: string; readonly onOutcome?: (outcome: ChangeOutcome) => void } = {},
  ) {
    const { daemon, process } = host;
    if (daemon === undefined) return;
    const request = { process };
    this.#pending.add(request);
    this.#options.onRequest(host, command, author);
    const forget = () => this.#pending.delete(request);
    process.dispatch(() => {
      daemon
        .change(command, author)
        .finally(forget)
        .then(
          (outcome) => {
            this.context.trace(() => `user: ${command.kind} at ${host.id}: ${outcome.kind}`);
            this.#options.onResponse(host, command, outcome);
            onOutcome(outcome);
          },
          (error: unknown) =>
            this.context.trace(
              () => `user: ${command.kind} at ${host.id} failed: ${messageOf(error)}`,
            ),
        );
    });
  }

  /** Whether a client request is pending, and so may still be committed. */
  get hasPendingRequests(): boolean {
    return [...this.#pending].some(({ process }) => process.isUp);
  }

  /** Whether a running node has a queued change. */
  get hasQueuedChanges(): boolean {
    return this.awake.some(({ daemon }) => (daemon?.queuedChanges.get().length ?? 0) > 0);
  }

  /** The maximum drift between two wall clocks so far. */
  get driftMs(): number {
    return 2 * this.#options.swarm.clockSkew * this.queue.now;
  }

  /** How long a node has been free of network and local faults. */
  quietMs(host: SimHost): number {
    const isCut = this.hosts.some((other) => this.links.isCut(host.id, other.id));
    if (isCut || this.links.conditions.lossRate > 0) return 0;
    return host.undisturbedMs;
  }

  /** {@link quietMs} for a task's node, or 0 if the node does not exist. */
  quietMsOf({ nodeId }: { readonly nodeId: NodeId }): number {
    const host = this.hosts.find(({ id }) => id === nodeId);
    return host === undefined ? 0 : this.quietMs(host);
  }
}

function termOf({ daemon }: SimHost): number {
  return daemon?.raft.status.get().term ?? 0;
}
