import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { GossipChecker } from "./checker.ts";
import type { GossipCluster, SimNode } from "./cluster.ts";
import type { GossipFault, GossipSwarmConfig } from "./swarm.ts";

const maxNodes = 220;

/** Injects random faults into a gossip cluster until it is stopped, and then heals them. */
export class GossipNemesis {
  faultCount = 0;
  readonly #cluster: GossipCluster;
  readonly #checker: GossipChecker;
  readonly #swarm: GossipSwarmConfig;
  readonly #random: Random;
  readonly #trace: (text: () => string) => void;
  #isStopped = false;
  #nodeCount: number;
  /** Active cuts. The `one_link` profile allows only one at a time. */
  #cuts = 0;
  /** Processes that are or were recently paused. */
  readonly #paused = new WeakSet<object>();

  constructor(options: {
    readonly cluster: GossipCluster;
    readonly checker: GossipChecker;
    readonly swarm: GossipSwarmConfig;
    readonly random: Random;
    readonly trace: (text: () => string) => void;
  }) {
    this.#cluster = options.cluster;
    this.#checker = options.checker;
    this.#swarm = options.swarm;
    this.#random = options.random;
    this.#trace = options.trace;
    this.#nodeCount = options.swarm.nodes;
  }

  start(): void {
    this.#later(2 * this.#random.next() * this.#swarm.gapMs, () => {
      const kind = this.#pick(this.#swarm.faults);
      if (kind !== undefined) this.#inject(kind);
      this.start();
    });
  }

  /** Heals all faults. From here on the cluster must converge. */
  stop(): void {
    this.#isStopped = true;
    this.#trace(() => "all faults HEALED");
    const { network, nodes, admitted } = this.#cluster;
    network.healAll();
    network.conditions = { ...network.conditions, lossRate: 0 };
    for (const node of nodes.values()) {
      if (node.process?.isPaused === true) this.#resume(node);
      const mayRestart = admitted.has(node.id) && node.state === "crashed";
      if (mayRestart && this.#random.next() < 0.7) this.#start(node);
      if (!admitted.has(node.id) && this.#random.next() < 0.5) this.#crash(node, "crash");
    }
    this.#cluster.catchUpAll();
  }

  #inject(kind: GossipFault): void {
    this.faultCount += 1;
    switch (kind) {
      case "crash":
      case "power_loss":
        this.#crashTemporarily(this.#pickVictim(), kind);
        break;
      case "mass_restart":
        this.#massRestart();
        break;
      case "pause":
        this.#pause();
        break;
      case "cut":
      case "one_way_cut":
        this.#cutLink(kind);
        break;
      case "partition":
        this.#partition();
        break;
      case "wall_clock_jump":
        this.#jumpWallClock();
        break;
      case "join":
      case "leave":
      case "remove":
      case "readmit":
        this.#changeMembers(kind);
        break;
      case "lose_disk":
        this.#loseDisk();
        break;
      case "two_cuts":
        this.#cutTwoLinks();
        break;
      case "publish":
        this.#publish();
        break;
      case "forge":
        this.#forge();
        break;
    }
  }

  #crashTemporarily(victim: SimNode | undefined, kind: "crash" | "power_loss"): void {
    if (victim === undefined) return;
    this.#crash(victim, kind);
    if (this.#random.next() < this.#swarm.permanentCrashRate) return;
    this.#later(this.#random.next() * this.#swarm.maxDownMs, () => {
      if (victim.state === "crashed" && this.#cluster.admitted.has(victim.id)) this.#start(victim);
    });
  }

  #massRestart(): void {
    const fraction = this.#pick([0.3, 0.7, 1]) ?? 1;
    for (const node of this.#cluster.running) {
      if (this.#random.next() > fraction) continue;
      this.#crash(node, "crash");
      this.#later(this.#random.next() * 2_000, () => {
        if (node.state === "crashed" && this.#cluster.admitted.has(node.id)) this.#start(node);
      });
    }
  }

  /** Pauses one node, or sometimes a third of them. */
  #pause(): void {
    const fraction = this.#pick([0, 0.33]) ?? 0;
    const chosen = this.#cluster.running.filter(() => this.#random.next() < fraction);
    const one = this.#pickVictim();
    const pauseMs = this.#random.next() * this.#swarm.maxPauseMs;
    // Outside chaos runs, pauses must not follow each other and add up to a long one.
    if (
      this.#swarm.profile !== "chaos" &&
      this.#cluster.running.some((node) => this.#isOrWasPaused(node))
    )
      return;
    for (const node of new Set([...chosen, ...(one === undefined ? [] : [one])])) {
      const { process } = node;
      if (process === undefined || process.isPaused) continue;
      this.#trace(() => `${node.id} PAUSES`);
      process.isPaused = true;
      this.#paused.add(process);
      this.#later(pauseMs, () => {
        if (node.process === process) this.#resume(node);
      });
      this.#cluster.queue.after(3 * pauseMs + 10_000, () => this.#paused.delete(process));
    }
  }

  #cutLink(kind: "cut" | "one_way_cut"): void {
    const [from, to] = [this.#pickVictim(), this.#pickVictim()];
    if (from === undefined || to === undefined || from === to) return;
    if (this.#swarm.profile === "one_link" && this.#cuts > 0) return;
    this.#cut([from], [to], kind === "cut");
  }

  /** Cuts two nodes off from a target that all others can reach. */
  #cutTwoLinks(): void {
    const [target, ...others] = this.#shuffle(this.#cluster.running);
    const [first, second] = others;
    if (target === undefined || first === undefined || second === undefined) return;
    // A smaller cluster might have no helper left that can reach the target.
    if (others.length < 4 || (this.#swarm.profile === "one_link" && this.#cuts > 0)) return;
    this.#cut([first, second], [target], true);
  }

  #partition(): void {
    const fraction = this.#pick([0.2, 0.5]) ?? 0.5;
    const [left, right]: [SimNode[], SimNode[]] = [[], []];
    for (const node of this.#cluster.nodes.values()) {
      (this.#random.next() < fraction ? left : right).push(node);
    }
    this.#cut(left, right, this.#random.next() < 0.8);
  }

  #cut(left: readonly SimNode[], right: readonly SimNode[], isSymmetric: boolean): void {
    const { network } = this.#cluster;
    const names = (nodes: readonly SimNode[]) => nodes.map(({ id }) => id).join(",");
    this.#trace(() =>
      isSymmetric
        ? `CUT ${names(left)} from ${names(right)}`
        : `CUT ${names(right)} receive nothing from ${names(left)}`,
    );
    this.#cuts += 1;
    const forEachLink = (change: (from: SimNode, to: SimNode) => void) => {
      for (const a of left) {
        for (const b of right) {
          change(a, b);
          if (isSymmetric) change(b, a);
        }
      }
    };
    forEachLink((from, to) => network.cut(from.id, to.id));
    this.#later(this.#random.next() * this.#swarm.maxCutMs, () => {
      this.#trace(() => `HEALED ${names(left)} and ${names(right)}`);
      forEachLink((from, to) => network.heal(from.id, to.id));
      // Let suspicions from this cut clear before the next one starts.
      this.#later(10_000, () => {
        this.#cuts -= 1;
      });
    });
  }

  #jumpWallClock(): void {
    const victim = this.#pickVictim();
    const errorMs =
      (this.#pick([-86_400_000, -5_000, 5_000, 3_600_000]) ?? 0) * this.#random.next();
    if (victim?.process === undefined) return;
    this.#trace(() => `${victim.id} wall clock JUMPS by ${errorMs.toFixed(0)} ms`);
    victim.process.wallErrorMs = errorMs;
  }

  #changeMembers(kind: "join" | "leave" | "remove" | "readmit"): void {
    const victim = this.#pickVictim();
    const { admitted, nodes } = this.#cluster;
    if (kind === "join") {
      if (nodes.size >= Math.min(maxNodes, 2 * this.#swarm.nodes)) return;
      this.#nodeCount += 1;
      const node = this.#cluster.admit(`n${this.#nodeCount}`);
      this.#trace(() => `${node.id} JOINS`);
      this.#start(node);
    } else if (kind === "readmit") {
      const gone = [...nodes.values()].filter(
        ({ id, state }) => !admitted.has(id) && state !== "running",
      );
      const node = this.#pick(gone);
      if (node === undefined) return;
      // Removal reset its membership view, but it may have kept its disk.
      node.applied = 0;
      if (this.#random.next() < 0.5) this.#wipe(node);
      this.#cluster.admit(node.id);
      this.#trace(() => `${node.id} JOINS again`);
      this.#start(node);
    } else if (kind === "leave" && victim !== undefined) {
      // Some members then miss the leave message and must detect the exit themselves.
      if (this.#swarm.profile === "chaos" && this.#random.next() < 0.5) this.#partition();
      this.#trace(() => `${victim.id} LEAVES`);
      this.#cluster.leave(victim);
      if (this.#random.next() < 0.5) return;
      this.#later(500 + this.#random.next() * this.#swarm.maxDownMs, () => {
        if (victim.state !== "running" && admitted.has(victim.id)) this.#start(victim);
      });
    } else if (kind === "remove" && admitted.size > 3) {
      const removed = this.#pick([...nodes.values()].filter(({ id }) => admitted.has(id)));
      if (removed === undefined) return;
      this.#trace(() => `${removed.id} is REMOVED`);
      this.#cluster.remove(removed);
      // A removed node may keep running and sending for a while.
      this.#later(this.#random.next() * 15_000, () => {
        if (!this.#cluster.admitted.has(removed.id)) this.#crash(removed, "crash");
      });
    }
  }

  #loseDisk(): void {
    const down = [...this.#cluster.nodes.values()].filter(({ state }) => state !== "running");
    const node = this.#pick(down);
    if (node !== undefined) this.#wipe(node);
  }

  #wipe(node: SimNode): void {
    this.#trace(() => `${node.id} LOSES its disk`);
    node.incarnation = 0;
    node.usedIncarnation = 0;
  }

  #publish(): void {
    const node = this.#pickVictim();
    if (node === undefined) return;
    const times = this.#pick([1, 1, 5]) ?? 1;
    if (times > 1 && this.#random.next() < 0.5) this.#cluster.publishLost(node);
    else this.#cluster.publish(node);
    // Some of these are coalesced, and others overtake each other.
    const { queue } = this.#cluster;
    const burstMs = 200;
    for (let time = 1; time < times; time += 1) {
      queue.after(this.#random.next() * burstMs, () => this.#cluster.publish(node));
    }
    queue.after(burstMs, () => this.#checker.expectPropagation(node));
  }

  /** Makes a member relay a record that its owner never wrote. */
  #forge(): void {
    const [attacker, victim, recipient] = this.#shuffle(this.#cluster.running);
    if (attacker === undefined || victim === undefined || recipient === undefined) return;
    this.#trace(() => `${attacker.id} FORGES a record of ${victim.id} for ${recipient.id}`);
    this.#cluster.forge(attacker, { victim, recipient });
  }

  #start(node: SimNode): void {
    this.#trace(() => `${node.id} STARTS`);
    this.#cluster.start(node);
  }

  #crash(node: SimNode, kind: "crash" | "power_loss"): void {
    if (node.state !== "running") return;
    this.#trace(() => `${node.id} CRASHES${kind === "power_loss" ? " (power loss)" : ""}`);
    this.#cluster.crash(node, { isPoweredOff: kind === "power_loss" });
    if (kind === "crash") this.#checker.expectExitDetected(node);
  }

  #resume(node: SimNode): void {
    this.#trace(() => `${node.id} RESUMES`);
    node.process?.resume();
  }

  #isOrWasPaused({ process }: SimNode): boolean {
    return process !== undefined && this.#paused.has(process);
  }

  #pickVictim(): SimNode | undefined {
    const { running, admitted } = this.#cluster;
    return this.#pick(running.filter(({ id }) => admitted.has(id)));
  }

  #shuffle<Value>(values: readonly Value[]): readonly Value[] {
    const left = [...values];
    const drawn: Value[] = [];
    while (left.length > 0) drawn.push(...left.splice(randomBelow(this.#random, left.length), 1));
    return drawn;
  }

  #pick<Value>(values: readonly Value[]): Value | undefined {
    return values[randomBelow(this.#random, values.length)];
  }

  #later(ms: number, run: () => void): void {
    this.#cluster.queue.after(ms, () => {
      if (!this.#isStopped) run();
    });
  }
}
