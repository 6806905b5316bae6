// A simulated cluster: hosts, the network between them, and client requests, in virtual time.

import type { ChangeOutcome } from "../../src/features/offline-queue/index.ts";
import type { NodeId, Random } from "../../src/lib/index.ts";
import { messageOf } from "../../src/lib/index.ts";
import type { ClusterState, Command } from "../../src/model/state/index.ts";
import { emptyClusterState, formatAuthor } from "../../src/model/state/index.ts";
import type { Machine } from "../gossip/machine.ts";
import { Links } from "../links.ts";
import { VirtualTime } from "../virtual-time.ts";
import type { RingContext } from "./context.ts";
import type { Daemon } from "./daemon.ts";
import { Host } from "./host.ts";
import type { Swarm } from "./swarm.ts";

export type RingOptions = {
  readonly swarm: Swarm;
  readonly random: Random;
  readonly note: (text: () => string) => void;
  readonly onDaemon: (host: Host, daemon: Daemon) => void;
  /** Called when a client submits a command. */
  readonly onAsk: (host: Host, command: Command, author: string) => void;
  readonly onAnswer: (host: Host, command: Command, outcome: ChangeOutcome) => void;
};

/** After this long without a fault, all members see a node as alive. */
export const knownMs = 20_000;

/** Hosts that run Skein's whole control loop. */
export class Ring extends VirtualTime {
  readonly links: Links;
  readonly hosts: readonly Host[];
  readonly context: RingContext;
  /** The newest committed state on any node. */
  agreed: ClusterState = emptyClusterState;
  readonly #options: RingOptions;
  /** Client requests that await a response. */
  readonly #asked = new Set<{ readonly machine: Machine }>();

  constructor(options: RingOptions) {
    super();
    const { swarm, random, note, onDaemon } = options;
    this.#options = options;
    const { queue } = this;
    this.links = new Links({ queue, random, weather: swarm.weather, note });
    this.context = {
      queue,
      random,
      links: this.links,
      timing: swarm.timing,
      note,
      violated: (text) => this.violated(text),
      stir: () => {
        this.stir();
      },
    };
    this.hosts = Array.from({ length: swarm.nodes }, (_, at) => {
      const clockRate = 1 + swarm.clockSkew * (2 * random.next() - 1);
      const { cpuMillis, busyRate } = swarm;
      const wallErrorMs = Math.round(swarm.wallErrorMs * (2 * random.next() - 1));
      const clocks = { clockRate, wallErrorMs };
      return new Host(this.context, { name: `n${at}`, cpuMillis, ...clocks, busyRate, onDaemon });
    });
  }

  get awake(): readonly Host[] {
    return this.hosts.filter(({ isAwake }) => isAwake);
  }

  /** The leader with the highest term. */
  get leader(): Host | undefined {
    return this.awake
      .filter(({ daemon }) => daemon?.isLeader.get())
      .toSorted((a, b) => termOf(b) - termOf(a))[0];
  }

  /** Submits a command to a node as the API does, and reports its outcome. */
  submit(
    host: Host,
    command: Command,
    {
      author = formatAuthor(undefined),
      onOutcome = () => undefined,
    }: { readonly author?: string; readonly onOutcome?: (outcome: ChangeOutcome) => void } = {},
  ) {
    const { daemon, machine } = host;
    if (daemon === undefined) return;
    const asked = { machine };
    this.#asked.add(asked);
    this.#options.onAsk(host, command, author);
    const forget = () => this.#asked.delete(asked);
    machine.act(() => {
      daemon
        .change(command, author)
        .finally(forget)
        .then(
          (outcome) => {
            this.context.note(() => `user: ${command.kind} at ${host.id}: ${outcome.kind}`);
            this.#options.onAnswer(host, command, outcome);
            onOutcome(outcome);
          },
          (error: unknown) =>
            this.context.note(
              () => `user: ${command.kind} at ${host.id} failed: ${messageOf(error)}`,
            ),
        );
    });
  }

  /** Whether a client request is pending, and so may still be committed. */
  get isAsked(): boolean {
    return [...this.#asked].some(({ machine }) => machine.isUp);
  }

  /** Whether a running node has a queued change. */
  get isKept(): boolean {
    return this.awake.some(({ daemon }) => (daemon?.intents.get().length ?? 0) > 0);
  }

  /** The maximum drift between two wall clocks so far. */
  get driftMs(): number {
    return 2 * this.#options.swarm.clockSkew * this.queue.now;
  }

  /** How long a node has been free of network and local faults. */
  quietMs(host: Host): number {
    const isCut = this.hosts.some((other) => this.links.isCut(host.id, other.id));
    if (isCut || this.links.weather.lossRate > 0) return 0;
    return host.undisturbedMs;
  }

  /** {@link quietMs} for a task's node, or 0 if the node does not exist. */
  quietMsOf({ nodeId }: { readonly nodeId: NodeId }): number {
    const host = this.hosts.find(({ id }) => id === nodeId);
    return host === undefined ? 0 : this.quietMs(host);
  }
}

function termOf({ daemon }: Host): number {
  return daemon?.raft.status.get().term ?? 0;
}
