import type { RaftClients } from "./clients.ts";
import type { RaftSimContext } from "./context.ts";
import type { RaftSimNetwork } from "./network.ts";
import type { RaftSimNode } from "./node.ts";

/** Injects crashes, pauses, partitions and leadership transfers at the rates drawn for the seed. */
export class RaftNemesis {
  readonly #context: RaftSimContext;
  readonly #network: RaftSimNetwork;
  readonly #nodes: readonly RaftSimNode[];
  readonly #clients: RaftClients;
  /** The last leadership phase seen per node: its term, and whether the configuration is joint. */
  readonly #phases = new Map<RaftSimNode, number>();
  #partitions = 0;

  constructor(parts: {
    readonly context: RaftSimContext;
    readonly network: RaftSimNetwork;
    readonly nodes: readonly RaftSimNode[];
    readonly clients: RaftClients;
  }) {
    this.#context = parts.context;
    this.#network = parts.network;
    this.#nodes = parts.nodes;
    this.#clients = parts.clients;
    const { crashRate, partitionRate, pauseRate, transferRate } = this.#context.swarm;
    this.#repeat(crashRate, () => this.#crash());
    this.#repeat(partitionRate, () => this.#partition());
    this.#repeat(pauseRate, () => this.#pause());
    this.#repeat(transferRate, () => this.#transfer());
    if (this.#context.swarm.leaderAttackRate > 0) this.#watchLeaders();
  }

  /** Runs `act` at random times, `rate` times per tick on average, until healing. */
  #repeat(rate: number, act: () => void): void {
    if (rate === 0) return;
    const delay = -Math.log(1 - this.#context.random.next()) / rate;
    this.#context.queue.after(delay, () => {
      if (!this.#context.isFaulty) return;
      act();
      this.#repeat(rate, act);
    });
  }

  get #leader(): RaftSimNode | undefined {
    return this.#context.pick(this.#nodes.filter(({ isLeader }) => isLeader));
  }

  #crash(): void {
    const target = this.#context.swarm.targetsLeader ? this.#leader : undefined;
    this.#crashOne(target ?? this.#context.pick(this.#nodes));
  }

  #crashOne(node: RaftSimNode | undefined): void {
    const { swarm, queue } = this.#context;
    if (node?.isUp !== true) return;
    const losesPower = this.#context.chance(swarm.powerLossRate);
    node.crash({ losesPower });
    // A process exit closes its connections, but a power loss leaves them half-open.
    if (!losesPower) this.#disconnect(node);
    queue.after(1 + this.#context.below(swarm.maxDown), () => node.start());
  }

  #disconnect(node: RaftSimNode): void {
    for (const other of this.#nodes) {
      if (!other.isUp) continue;
      other.whenRunning(() => other.process?.reportDisconnect(node.id));
    }
  }

  /** Watches for a new leader, or one that has started a membership change. */
  #watchLeaders(): void {
    const { swarm, queue } = this.#context;
    queue.after(2, () => {
      if (!this.#context.isFaulty) return;
      for (const node of this.#nodes) {
        if (!node.isLeader || node.process === undefined) continue;
        const { term, configuration } = node.process.raft;
        const phase = 2 * term + (configuration.votersOutgoing.length > 0 ? 1 : 0);
        if (this.#phases.get(node) === phase) continue;
        this.#phases.set(node, phase);
        if (this.#context.chance(swarm.leaderAttackRate)) this.#attackLeader(node);
      }
      this.#watchLeaders();
    });
  }

  #attackLeader(node: RaftSimNode): void {
    const { swarm, queue } = this.#context;
    const isCrash = this.#context.chance(swarm.attackCrashRate);
    // Strike either before its first message arrives, or while it is working.
    const maxDelay = this.#context.chance(0.5) ? 4 : 2 * swarm.timing.electionTicks;
    queue.after(this.#context.below(maxDelay), () => {
      if (!this.#context.isFaulty || !node.isRunning) return;
      if (isCrash) this.#crashOne(node);
      else this.#isolate(this.#maybeAddPeer(node));
    });
  }

  #pause(): void {
    const node = this.#leader ?? this.#context.pick(this.#nodes);
    if (node?.isRunning !== true) return;
    node.pause();
    this.#context.queue.after(5 + this.#context.below(this.#context.swarm.maxPause), () => {
      // A read may arrive before the leader notices that it was paused.
      node.resume(() => {
        if (node.isLeader) this.#clients.readFrom(node);
      });
    });
  }

  #transfer(): void {
    const leader = this.#leader;
    const to = this.#context.pick(this.#nodes);
    if (leader?.process === undefined || to === undefined) return;
    const isStarted = leader.process.raft.transferLeadership(to.id);
    this.#context.trace.line(() => `transfer from ${leader.id} to ${to.id}: ${isStarted}`);
    leader.process.drain();
  }

  #partition(): void {
    const { swarm } = this.#context;
    const leader = this.#leader;
    if (swarm.isolatesLeader && leader !== undefined) this.#isolate(this.#maybeAddPeer(leader));
    else this.#isolate(this.#nodes.filter(() => this.#context.chance(0.5)));
  }

  #maybeAddPeer(node: RaftSimNode): readonly RaftSimNode[] {
    const peer = this.#context.chance(0.5) ? this.#context.pick(this.#nodes) : undefined;
    return peer === undefined ? [node] : [node, peer];
  }

  /** Temporarily partitions some nodes from the rest, in one or both directions. */
  #isolate(left: readonly RaftSimNode[]): void {
    const { swarm, trace, queue } = this.#context;
    const right = this.#nodes.filter((node) => !left.includes(node));
    const isOneWay = this.#context.chance(swarm.oneWayRate);
    this.#network.heal();
    for (const from of left) {
      for (const to of right) {
        this.#network.cut(to, from);
        if (!isOneWay) this.#network.cut(from, to);
      }
    }
    const name = (nodes: readonly RaftSimNode[]) => nodes.map(({ id }) => id).join(",");
    trace.line(
      () => `CUT ${name(left)} ${isOneWay ? "receive nothing from" : "from"} ${name(right)}`,
    );
    this.#partitions += 1;
    const partition = this.#partitions;
    queue.after(5 + this.#context.below(swarm.maxPartition), () => {
      if (partition !== this.#partitions || !this.#context.isFaulty) return;
      trace.line(() => "links HEALED");
      this.#network.heal();
    });
  }
}
