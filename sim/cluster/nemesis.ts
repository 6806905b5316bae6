import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { SimCluster } from "./cluster.ts";
import { noEngineFaults, taskOf } from "./engine.ts";
import type { SimHost } from "./host.ts";
import type { ServingTracker } from "./serving-tracker.ts";
import type { ClusterSwarmConfig, Fault } from "./swarm.ts";

/** Where the faults are noted that excuse a checker's findings. */
type FaultLog = { readonly state: { hasClockJumped: boolean }; readonly serving: ServingTracker };

/** Injects random faults until `end` heals the cluster. */
export class ClusterNemesis {
  faultCount = 0;
  readonly #cluster: SimCluster;
  readonly #checker: FaultLog;
  readonly #swarm: ClusterSwarmConfig;
  readonly #random: Random;
  readonly #trace: (text: () => string) => void;
  #isOver = false;

  constructor(options: {
    readonly cluster: SimCluster;
    readonly checker: FaultLog;
    readonly swarm: ClusterSwarmConfig;
    readonly random: Random;
    readonly trace: (text: () => string) => void;
  }) {
    this.#cluster = options.cluster;
    this.#checker = options.checker;
    this.#swarm = options.swarm;
    this.#random = options.random;
    this.#trace = options.trace;
  }

  begin(): void {
    const { faults, faultGapMs } = this.#swarm;
    if (faults.length === 0) return;
    this.#later(2 * this.#random.next() * faultGapMs, () => {
      const fault = this.#pick(faults);
      if (fault !== undefined) this.#inject(fault);
      this.begin();
    });
  }

  /** Takes one host away from the others for a while, in a random way. */
  isolate(host: SimHost): void {
    this.faultCount += 1;
    const others = this.#cluster.hosts.filter((each) => each !== host);
    this.#pick([
      () => this.#cut([host], others, true),
      () => this.#cut([host], others, false),
      () => this.#cut(others, [host], false),
      () => this.#pause(host),
      () => this.#crashTemporarily(host, false),
      () => this.#crashTemporarily(host, true),
    ])?.();
  }

  /** Stops injecting faults and heals them. The cluster must now recover. */
  end(): void {
    this.#isOver = true;
    this.#trace(() => "all faults HEALED");
    const { links, hosts } = this.#cluster;
    links.healAll();
    links.conditions = { ...links.conditions, lossRate: 0 };
    const gone = this.#maybeKillHost();
    for (const host of hosts) {
      host.impair();
      host.resume();
      host.engine.faults = noEngineFaults;
      host.engine.memory.isReachable = true;
      host.disk.maxWriteMs = 3;
      host.proxy.maxDelayMs = 20;
      if (host === gone) this.#trace(() => `${host.id} STAYS DOWN`);
      else if (host.state !== "running") this.#start(host);
    }
    if (gone === undefined) this.#maybeKillEngine();
  }

  /** Sometimes fails one engine permanently. */
  #maybeKillEngine(): void {
    const host = this.#pick(this.#cluster.hosts);
    if (host === undefined || this.#random.next() >= this.#swarm.engineGoneRate) return;
    this.#trace(() => `the engine of ${host.id} STAYS DOWN`);
    host.engine.end({ takesContainers: this.#random.next() < 0.5 });
  }

  /** Sometimes powers one host off permanently, if the others keep a quorum. */
  #maybeKillHost(): SimHost | undefined {
    if (this.#random.next() >= this.#swarm.goneRate) return undefined;
    const voters = this.#cluster.leader?.daemon?.raft.status.get().voters ?? [];
    if (voters.length < 3) return undefined;
    const { hosts } = this.#cluster;
    const gone =
      hosts.find(({ state }) => state === "powered_off") ??
      this.#pick(hosts.filter((each) => each.state === "running"));
    gone?.crash({ losesPower: true });
    return gone;
  }

  #inject(fault: Fault): void {
    this.faultCount += 1;
    const host = this.#pick(this.#cluster.hosts);
    if (host === undefined) return;
    switch (fault) {
      case "crash":
      case "power_loss":
        this.#crashTemporarily(host, fault === "power_loss");
        break;
      case "mass_restart":
        for (const each of this.#cluster.hosts) {
          if (this.#random.next() < 0.7) this.#crashTemporarily(each, this.#random.next() < 0.3);
        }
        break;
      case "pause":
        this.#pause(host);
        break;
      case "cut":
      case "one_way_cut":
        this.#cut([host], this.#pickHosts(), fault === "cut");
        break;
      case "partition":
        this.#partition();
        break;
      case "wall_clock_jump":
        this.#stepClock(host);
        break;
      case "loss":
        this.#injectLoss();
        break;
      case "engine_unreachable":
      case "engine_restart":
      case "engine_errors":
      case "slow_engine":
        this.#injectEngineFault(host, fault);
        break;
      case "slow_disk":
        this.#slowDown(host, "disk");
        break;
      case "slow_proxy":
        this.#slowDown(host, "proxy");
        break;
      case "container_dies":
      case "container_vanishes":
      case "container_unhealthy":
        this.#injectContainerFault(host, fault);
        break;
    }
  }

  #crashTemporarily(host: SimHost, losesPower: boolean): void {
    if (host.state !== "running") return;
    host.crash({ losesPower });
    this.#later(this.#random.next() * this.#swarm.maxDownMs, () => this.#start(host));
  }

  #pause(host: SimHost): void {
    if (!host.isAwake) return;
    const { process } = host;
    host.pause();
    this.#later(this.#random.next() * this.#swarm.maxPauseMs, () => {
      if (host.process === process) host.resume();
    });
  }

  #partition(): void {
    const left = this.#pickHosts();
    const right = this.#cluster.hosts.filter((host) => !left.includes(host));
    this.#cut(left, right, this.#random.next() < 0.8);
  }

  #cut(left: readonly SimHost[], right: readonly SimHost[], isSymmetric: boolean): void {
    const { links } = this.#cluster;
    const names = (hosts: readonly SimHost[]) => hosts.map(({ id }) => id).join(",");
    this.#trace(() =>
      isSymmetric
        ? `CUT ${names(left)} from ${names(right)}`
        : `CUT one way: ${names(right)} receive nothing from ${names(left)}`,
    );
    const each = (change: (from: SimHost, to: SimHost) => void) => {
      for (const from of left) {
        for (const to of right) {
          if (from === to) continue;
          change(from, to);
          if (isSymmetric) change(to, from);
          from.disturb();
          to.disturb();
        }
      }
    };
    each((from, to) => links.cut(from.id, to.id));
    this.#later(this.#random.next() * this.#swarm.maxCutMs, () => {
      this.#trace(() => `HEALED ${names(left)} and ${names(right)}`);
      each((from, to) => links.heal(from.id, to.id));
    });
  }

  #stepClock(host: SimHost): void {
    const errorMs = (this.#pick([-86_400_000, -30_000, 5_000, 90_000]) ?? 0) * this.#random.next();
    this.#trace(() => `${host.id} has a clock that is wrong by ${errorMs.toFixed(0)} ms`);
    this.#checker.state.hasClockJumped = true;
    host.stepClock(Math.round(errorMs));
  }

  #injectLoss(): void {
    const { links, hosts } = this.#cluster;
    const lossRate = this.#random.next() * 0.25;
    this.#trace(() => `${(lossRate * 100).toFixed(0)} % of all messages are LOST`);
    links.conditions = { ...links.conditions, lossRate };
    this.#later(this.#random.next() * this.#swarm.maxCutMs, () => {
      links.conditions = { ...links.conditions, lossRate: 0 };
      this.#trace(() => "message loss ends");
      for (const host of hosts) host.disturb();
    });
  }

  #injectEngineFault(host: SimHost, fault: Fault): void {
    const { engine } = host;
    if (host.state === "powered_off") return;
    const ms = this.#random.next() * this.#swarm.maxDegradedMs;
    this.#trace(() => `${host.id} has ${fault} for ${ms.toFixed(0)} ms`);
    host.impair();
    if (fault === "engine_unreachable") engine.makeUnreachable(ms);
    else if (fault === "engine_restart") engine.restart(ms);
    else {
      const rate = () => this.#random.next() * 0.4;
      engine.faults =
        fault === "slow_engine"
          ? { ...noEngineFaults, hangRate: 0.3, hangMs: 10_000, maxStartMs: 4_000 }
          : {
              ...noEngineFaults,
              failRate: rate(),
              lostResponseRate: rate(),
              partialStartRate: rate(),
            };
    }
    this.#later(ms, () => {
      host.impair();
      engine.faults = noEngineFaults;
    });
  }

  #slowDown(host: SimHost, what: "disk" | "proxy"): void {
    this.#trace(() => `${host.id} has a slow ${what}`);
    host.disturb();
    const { proxy } = host;
    if (what === "disk") host.disk.maxWriteMs = 600;
    else proxy.maxDelayMs = 3_000;
    this.#later(this.#random.next() * this.#swarm.maxDegradedMs, () => {
      host.disturb();
      if (what === "disk") host.disk.maxWriteMs = 3;
      else proxy.maxDelayMs = 20;
    });
  }

  #injectContainerFault(
    host: SimHost,
    fault: "container_dies" | "container_vanishes" | "container_unhealthy",
  ): void {
    const { engine } = host;
    const container = this.#pick(engine.running());
    if (container === undefined) return;
    const name = engine.nameOf(container.id);
    this.#trace(() => `${name} on ${host.id}: ${fault}`);
    this.#checker.serving.recordFault(taskOf(container));
    if (fault === "container_dies") {
      engine.memory.crash(container.id, this.#pick([0, 1, 137]) ?? 1);
    } else if (fault === "container_vanishes") engine.memory.remove(container.id);
    else engine.makeUnhealthy(name, this.#random.next() * 15_000);
  }

  #start(host: SimHost): void {
    const { hosts } = this.#cluster;
    const seeds = hosts.filter((each) => each !== host).map(({ id }) => id);
    host.start({ isFirst: false, seeds });
  }

  #pickHosts(): readonly SimHost[] {
    const share = this.#pick([0.2, 0.5]) ?? 0.5;
    return this.#cluster.hosts.filter(() => this.#random.next() < share);
  }

  #pick<Value>(values: readonly Value[]): Value | undefined {
    return values[randomBelow(this.#random, values.length)];
  }

  #later(ms: number, run: () => void): void {
    this.#cluster.queue.after(Math.round(ms), () => {
      if (!this.#isOver) run();
    });
  }
}
