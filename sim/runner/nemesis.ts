import { codeOf, messageOf, type NodeId, randomBelow } from "../../src/lib/index.ts";
import { isSameSet, type TargetConfiguration } from "../../src/raft/configuration.ts";
import type { RunnerContext } from "./context.ts";
import type { RunnerHost, RunnerInstance } from "./host.ts";
import type { RunnerFault } from "./swarm.ts";

/** Injects faults, membership changes and leadership transfers until it is stopped. */
export class RunnerNemesis {
  faultCount = 0;
  readonly #context: RunnerContext;
  readonly #hosts: readonly RunnerHost[];
  #isStopped = false;

  constructor(context: RunnerContext, hosts: readonly RunnerHost[]) {
    this.#context = context;
    this.#hosts = hosts;
  }

  start(): void {
    const { faults, gapMs } = this.#context.swarm;
    if (faults.length === 0) return;
    this.#later(2 * gapMs, () => {
      const fault = this.#pick(faults);
      if (fault !== undefined) this.#inject(fault);
      this.start();
    });
  }

  /** Heals all faults. From here on the cluster must recover. */
  stop(): void {
    this.#isStopped = true;
    this.#context.trace(() => "all faults HEALED");
    const { links, swarm } = this.#context;
    links.healAll();
    links.conditions = { ...links.conditions, lossRate: 0 };
    links.disorder = undefined;
    for (const host of this.#hosts) {
      host.slowDown(swarm.maxWriteMs);
      host.resume();
    }
    this.startAll();
  }

  startAll(): void {
    for (const host of this.#hosts) host.start({ isFirst: false });
  }

  /** Proposes a configuration on the current leader. */
  change(target: TargetConfiguration): void {
    const leader = this.#leader;
    const instance = leader?.active;
    if (leader === undefined || instance === undefined) return;
    const names = (nodes: readonly NodeId[]) => nodes.join(",");
    const what = `change by ${leader.id} to voters ${names(target.voters)} learners ${names(target.learners)}`;
    this.#call(instance, what, async (signal) => {
      await instance.runner.changeConfiguration(target, { signal });
      const { voters, learners, isSettled } = instance.runner.status.get();
      const isDone = isSameSet(voters, target.voters) && isSameSet(learners, target.learners);
      if (isDone && isSettled) return "done";
      this.#context.reportViolation(`the ${what} resolved early, with voters ${names(voters)}`);
      return "not done";
    });
  }

  #inject(fault: RunnerFault): void {
    this.faultCount += 1;
    const host = this.#pickVictim();
    if (host === undefined) return;
    switch (fault) {
      case "crash":
      case "power_loss":
        this.#crashTemporarily(host, fault === "power_loss");
        break;
      case "stop":
        host.stop();
        this.#startLater(host);
        break;
      case "mass_restart":
        for (const each of this.#hosts) {
          if (this.#chance(0.7)) this.#crashTemporarily(each, this.#chance(0.5));
        }
        break;
      case "pause":
        this.#pause(host);
        break;
      case "cut":
      case "one_way_cut":
        this.#cut([host], this.#pickSubset(), fault === "cut");
        break;
      case "partition":
        this.#partition();
        break;
      case "slow_disk":
        this.#slowDown(host);
        break;
      case "change_members":
        this.#changeRandomly();
        break;
      case "transfer":
        this.#transfer();
        break;
    }
  }

  #crashTemporarily(host: RunnerHost, losesPower: boolean): void {
    host.crash({ losesPower });
    this.#startLater(host);
  }

  #startLater(host: RunnerHost): void {
    this.#later(this.#context.swarm.maxDownMs, () => {
      host.start({ isFirst: false });
      if (!host.isDown) return;
      this.#startLater(host);
    });
  }

  #pause(host: RunnerHost): void {
    if (host.active === undefined) return;
    const { process } = host;
    host.pause();
    this.#later(this.#context.swarm.maxPauseMs, () => {
      if (host.process === process) host.resume();
    });
  }

  #partition(): void {
    const left = this.#pickSubset();
    const right = this.#hosts.filter((host) => !left.includes(host));
    this.#cut(left, right, this.#chance(0.7));
  }

  #cut(left: readonly RunnerHost[], right: readonly RunnerHost[], isSymmetric: boolean): void {
    const { links, trace, swarm } = this.#context;
    const names = (hosts: readonly RunnerHost[]) => hosts.map(({ id }) => id).join(",");
    trace(() =>
      isSymmetric
        ? `CUT ${names(left)} from ${names(right)}`
        : `CUT ${names(right)} receive nothing from ${names(left)}`,
    );
    const each = (change: (from: NodeId, to: NodeId) => void) => {
      for (const from of left) {
        for (const to of right) {
          if (from === to) continue;
          change(from.id, to.id);
          if (isSymmetric) change(to.id, from.id);
        }
      }
    };
    each((from, to) => links.cut(from, to));
    this.#later(swarm.maxCutMs, () => {
      trace(() => `HEALED ${names(left)} and ${names(right)}`);
      each((from, to) => links.heal(from, to));
    });
  }

  #slowDown(host: RunnerHost): void {
    const { trace, swarm } = this.#context;
    trace(() => `${host.id} has a slow disk`);
    host.slowDown(swarm.slowWriteMs);
    this.#later(swarm.maxSlowMs, () => host.slowDown());
  }

  #changeRandomly(): void {
    const { random } = this.#context;
    const shuffled = this.#hosts
      .map(({ id }) => ({ id, key: random.next() }))
      .sort((left, right) => left.key - right.key)
      .map(({ id }) => id);
    const count = Math.min(shuffled.length, this.#pick([1, 2, 3, 3, 5]) ?? 1);
    const learners = shuffled.slice(count).filter(() => this.#chance(0.4));
    this.change({ voters: shuffled.slice(0, count), learners });
  }

  #transfer(): void {
    const leader = this.#leader;
    const instance = leader?.active;
    if (leader === undefined || instance === undefined) return;
    this.#call(instance, `leadership transfer from ${leader.id}`, async (signal) => {
      const to = await instance.runner.transferLeadership({ signal });
      return `to ${to ?? "no node"}`;
    });
  }

  #call(
    instance: RunnerInstance,
    what: string,
    act: (signal: AbortSignal) => Promise<string>,
  ): void {
    const { trace } = this.#context;
    const label = `${what} (${this.faultCount})`;
    instance.pendingCalls.add(label);
    trace(() => `request: ${what}`);
    instance.process.dispatch(() => {
      act(new AbortController().signal)
        .finally(() => instance.pendingCalls.delete(label))
        .then(
          (result) => trace(() => `request: ${what}: ${result}`),
          (error: unknown) =>
            trace(() => `request: ${what} fails: ${codeOf(error) ?? messageOf(error)}`),
        );
    });
  }

  #pickVictim(): RunnerHost | undefined {
    const target = this.#chance(this.#context.swarm.leaderTargetRate) ? this.#leader : undefined;
    return target ?? this.#pick(this.#hosts);
  }

  get #leader(): RunnerHost | undefined {
    return this.#pick(this.#hosts.filter(({ isLeader }) => isLeader));
  }

  #pickSubset(): readonly RunnerHost[] {
    const fraction = this.#pick([0.2, 0.5]) ?? 0.5;
    return this.#hosts.filter(() => this.#chance(fraction));
  }

  #chance(rate: number): boolean {
    return this.#context.random.next() < rate;
  }

  #pick<Value>(values: readonly Value[]): Value | undefined {
    return values[randomBelow(this.#context.random, values.length)];
  }

  /** Uses a fractional delay, so that no other event has the same time. */
  #later(maxMs: number, run: () => void): void {
    this.#context.queue.after(this.#context.random.next() * maxMs, () => {
      if (!this.#isStopped) run();
    });
  }
}
