import type { Clients } from "./clients.ts";
import type { Context } from "./context.ts";
import type { Machine } from "./machine.ts";
import type { Network } from "./network.ts";

/** Injects crashes, pauses, partitions and leadership transfers at the rates drawn for the seed. */
export class Nemesis {
  readonly #context: Context;
  readonly #network: Network;
  readonly #machines: readonly Machine[];
  readonly #clients: Clients;
  /** The last leadership phase seen per node: its term, and whether the configuration is joint. */
  readonly #moments = new Map<Machine, number>();
  #partitions = 0;

  constructor(parts: {
    readonly context: Context;
    readonly network: Network;
    readonly machines: readonly Machine[];
    readonly clients: Clients;
  }) {
    this.#context = parts.context;
    this.#network = parts.network;
    this.#machines = parts.machines;
    this.#clients = parts.clients;
    const { crashRate, partitionRate, pauseRate, transferRate } = this.#context.swarm;
    this.#repeat(crashRate, () => this.#crash());
    this.#repeat(partitionRate, () => this.#partition());
    this.#repeat(pauseRate, () => this.#pause());
    this.#repeat(transferRate, () => this.#transfer());
    if (this.#context.swarm.ambushRate > 0) this.#lieInWait();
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

  get #leader(): Machine | undefined {
    return this.#context.pick(this.#machines.filter(({ isLeader }) => isLeader));
  }

  #crash(): void {
    const aimed = this.#context.swarm.aimsAtLeader ? this.#leader : undefined;
    this.#crashOne(aimed ?? this.#context.pick(this.#machines));
  }

  #crashOne(machine: Machine | undefined): void {
    const { swarm, queue } = this.#context;
    if (machine?.isUp !== true) return;
    const losesPower = this.#context.chance(swarm.powerLossRate);
    machine.crash({ losesPower });
    // A process exit closes its connections, but a power loss leaves them half-open.
    if (!losesPower) this.#disconnect(machine);
    queue.after(1 + this.#context.below(swarm.maxDown), () => machine.start());
  }

  #disconnect(machine: Machine): void {
    for (const other of this.#machines) {
      if (!other.isUp) continue;
      other.whenRunning(() => other.process?.disconnected(machine.id));
    }
  }

  /** Watches for a new leader, or one that has started a membership change. */
  #lieInWait(): void {
    const { swarm, queue } = this.#context;
    queue.after(2, () => {
      if (!this.#context.isFaulty) return;
      for (const machine of this.#machines) {
        if (!machine.isLeader || machine.process === undefined) continue;
        const { term, configuration } = machine.process.raft;
        const moment = 2 * term + (configuration.votersOutgoing.length > 0 ? 1 : 0);
        if (this.#moments.get(machine) === moment) continue;
        this.#moments.set(machine, moment);
        if (this.#context.chance(swarm.ambushRate)) this.#ambush(machine);
      }
      this.#lieInWait();
    });
  }

  #ambush(machine: Machine): void {
    const { swarm, queue } = this.#context;
    const isCrash = this.#context.chance(swarm.ambushCrashRate);
    // Strike either before its first message arrives, or while it is working.
    const maxDelay = this.#context.chance(0.5) ? 4 : 2 * swarm.timing.electionTicks;
    queue.after(this.#context.below(maxDelay), () => {
      if (!this.#context.isFaulty || !machine.isRunning) return;
      if (isCrash) this.#crashOne(machine);
      else this.#isolate(this.#withCompanion(machine));
    });
  }

  #pause(): void {
    const machine = this.#leader ?? this.#context.pick(this.#machines);
    if (machine?.isRunning !== true) return;
    machine.pause();
    this.#context.queue.after(5 + this.#context.below(this.#context.swarm.maxPause), () => {
      // A read may arrive before the leader notices that it was paused.
      machine.resume(() => {
        if (machine.isLeader) this.#clients.readFrom(machine);
      });
    });
  }

  #transfer(): void {
    const leader = this.#leader;
    const to = this.#context.pick(this.#machines);
    if (leader?.process === undefined || to === undefined) return;
    const isBegun = leader.process.raft.transferLeadership(to.id);
    this.#context.trace.line(() => `transfer from ${leader.id} to ${to.id}: ${isBegun}`);
    leader.process.drain();
  }

  #partition(): void {
    const { swarm } = this.#context;
    const leader = this.#leader;
    if (swarm.isolatesLeader && leader !== undefined) this.#isolate(this.#withCompanion(leader));
    else this.#isolate(this.#machines.filter(() => this.#context.chance(0.5)));
  }

  #withCompanion(machine: Machine): readonly Machine[] {
    const companion = this.#context.chance(0.5) ? this.#context.pick(this.#machines) : undefined;
    return companion === undefined ? [machine] : [machine, companion];
  }

  /** Temporarily partitions some nodes from the rest, in one or both directions. */
  #isolate(left: readonly Machine[]): void {
    const { swarm, trace, queue } = this.#context;
    const right = this.#machines.filter((machine) => !left.includes(machine));
    const isOneWay = this.#context.chance(swarm.oneWayRate);
    this.#network.mend();
    for (const from of left) {
      for (const to of right) {
        this.#network.cut(to, from);
        if (!isOneWay) this.#network.cut(from, to);
      }
    }
    const name = (machines: readonly Machine[]) => machines.map(({ id }) => id).join(",");
    trace.line(
      () => `CUT ${name(left)} ${isOneWay ? "receive nothing from" : "from"} ${name(right)}`,
    );
    this.#partitions += 1;
    const partition = this.#partitions;
    queue.after(5 + this.#context.below(swarm.maxPartition), () => {
      if (partition !== this.#partitions || !this.#context.isFaulty) return;
      trace.line(() => "links HEALED");
      this.#network.mend();
    });
  }
}
