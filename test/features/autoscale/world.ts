import assert from "node:assert/strict";
import { setImmediate as settled } from "node:timers/promises";
import { type NodeLoadReport, ScalingLoop } from "../../../src/features/autoscale/index.ts";
import {
  Cell,
  type Clock,
  type NodeId,
  nodeId,
  type Random,
  randomBelow,
  seededRandom,
  silentLogger,
} from "../../../src/lib/index.ts";
import {
  type ClusterState,
  type Command,
  desiredReplicas,
  type Observations,
} from "../../../src/model/state/index.ts";
import { applyAll, task } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { clusterWith, stepTo, times, up, web, webIn } from "./services.ts";

const { windowMs, cooldownMs, idleMs } = times;
const tickMs = windowMs / 5;
const max = 12;
const never = Number.NEGATIVE_INFINITY;

const observations: Observations = {
  members: new Map(["n1", "n2"].map((name) => [nodeId(name), { status: "alive", sinceMs: 0 }])),
  reports: new Map([
    reportEntry("n1", { tasks: [taskStatus({ network: { tcp: [80], udp: [] } })] }),
  ]),
};

/**
 * Simulates autoscaling with two alternating leaders, the real loop and `apply`, varying load and
 * faults.
 */
export class World {
  readonly #random: Random;
  readonly #up: Command;
  readonly #min: number;
  readonly #scalesByMemory: boolean;
  readonly #state: Cell<ClusterState>;
  readonly #leads = [new Cell(true), new Cell(false)];
  readonly #sleepers: (() => void)[] = [];
  /** The load at each tick, in replicas. */
  readonly #needs: number[] = [];
  /** The last time of each kind of event. */
  readonly #at = {
    up: never,
    down: never,
    use: never,
    change: 0,
    response: 0,
    late: never,
    reset: 0,
    blind: never,
  };
  #nowMs = 0;
  #level = 0;
  #isSilent = false;
  #isUpdating = false;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.#min = seed % 3;
    this.#scalesByMemory = seed % 4 === 3;
    this.#up = up({
      min: this.#min,
      max,
      ...(seed % 2 === 0 && { concurrency: undefined, cpuPercent: 50 }),
      ...(this.#scalesByMemory && { concurrency: undefined, memoryBytes: 1_000 }),
    });
    this.#state = new Cell(clusterWith(this.#up));
    this.#placeTask();
  }

  /** @throws if a guarantee of the autoscaling guide is violated. */
  async run(ticks: number): Promise<void> {
    await using loops = new AsyncDisposableStack();
    for (const isLeader of this.#leads) loops.use(this.#startLoop(isLeader));
    for (let tick = 0; tick < ticks; tick += 1) {
      this.#nowMs += tickMs;
      this.#injectFaults();
      this.#load();
      const before = this.#replicas;
      for (const wake of this.#sleepers.splice(0)) wake();
      await settled();
      if (this.#replicas > before) this.#checkGrowth(before);
      if (this.#replicas < before) this.#checkShrinking();
      this.#checkConvergence();
    }
  }

  get #replicas(): number {
    return desiredReplicas(webIn(this.#state.get()));
  }

  #startLoop(isLeader: Cell<boolean>): ScalingLoop {
    const offsetMs = randomBelow(this.#random, 1e6);
    const now = () => this.#nowMs + offsetMs;
    const sleep: Clock["sleep"] = (_, { signal }) =>
      new Promise((resolve) => {
        signal.onabort = () => resolve();
        this.#sleepers.push(resolve);
      });
    return new ScalingLoop({
      isLeader,
      state: this.#state,
      observations: new Cell(observations),
      fetchLoad: async (node) => this.#reportLoad(node),
      submit: async (step) => {
        this.#apply(step);
        if (this.#happens(0.2)) throw new Error("committed, but the response was lost");
      },
      onMissing: () => undefined,
      clock: { now, monotonic: now, sleep },
      logger: silentLogger,
    });
  }

  #reportLoad(node: NodeId): NodeLoadReport {
    if (node === "n2" && this.#isSilent) throw new Error("no response");
    const half = (this.#needs.at(-1) ?? 0) / 2;
    const memory = { bytes: half * 1_000, replicas: this.#replicas / 2 };
    return { [web]: { concurrency: half * 20, cpuMillis: half * 500, memory, isUsed: half > 0 } };
  }

  #injectFaults(): void {
    const hasJustStepped = this.#since(Math.max(this.#at.up, this.#at.down)) <= 2 * tickMs;
    if (this.#happens(hasJustStepped ? 0.1 : 0.005)) {
      for (const each of this.#leads) each.set(!each.get());
      this.#at.reset = this.#nowMs;
      this.#at.change = this.#nowMs;
    }
    if (this.#happens(this.#isSilent ? 0.1 : 0.01)) this.#isSilent = !this.#isSilent;
    if (this.#happens(this.#isUpdating ? 0.05 : 0.005)) {
      this.#isUpdating = !this.#isUpdating;
      this.#placeTask();
    }
    if (this.#happens(0.005)) this.#scaleManually();
    const before = this.#replicas;
    if (this.#happens(0.02)) this.#apply(this.#up);
    assert.equal(this.#replicas, before, "the same file changes nothing");
    this.#at[this.#isSilent ? "late" : "response"] = this.#nowMs;
    if (this.#since(this.#at.response) > tickMs) this.#at.blind = this.#nowMs;
    if (this.#isSilent || this.#isUpdating) this.#at.change = this.#nowMs;
  }

  #scaleManually(): void {
    const replicas = 2 + randomBelow(this.#random, max - 1);
    this.#apply({ kind: "scale_service", service: web, replicas, nowMs: 0 });
    Object.assign(this.#at, { up: this.#nowMs, down: this.#nowMs, change: this.#nowMs });
  }

  /**
   * The load fluctuates around whole replica counts, and often changes right after a scaling
   * decision.
   */
  #load(): void {
    const hasJustStepped = this.#since(Math.max(this.#at.up, this.#at.down)) <= tickMs;
    if (this.#happens(hasJustStepped ? 0.3 : 0.03)) {
      this.#level = Math.max(0, randomBelow(this.#random, max + 8) - 4);
      this.#at.change = this.#nowMs;
    }
    this.#needs.push(this.#level * (0.96 + 0.08 * this.#random.next()));
    if (this.#level === 0) return;
    this.#at.use = this.#nowMs;
    if (this.#replicas > 0) return;
    this.#apply(stepTo(1, this.#state.get()));
    this.#at.reset = this.#nowMs;
  }

  #checkGrowth(before: number): void {
    assert(this.#since(this.#at.down) >= windowMs, "a scale-down is not reversed within a window");
    const margin = this.#since(this.#at.up) <= windowMs ? 1 : 1.05;
    assert(
      Math.max(...this.#needs.slice(-6)) > before * margin,
      "small fluctuations cause no scaling",
    );
    const lastTwo = Math.min(...this.#needs.slice(-2));
    const mean = this.#needs.slice(-5).reduce((sum, each) => sum + each, 0) / 5;
    const isSeenWhole = this.#since(this.#at.late) > windowMs;
    assert(
      !isSeenWhole || before === 0 || this.#replicas <= Math.ceil(Math.max(mean, lastTwo)),
      "a single spike counts by its share of the window",
    );
    this.#at.up = this.#nowMs;
  }

  #checkShrinking(): void {
    assert(this.#since(this.#at.up) >= cooldownMs, "a scale-up is not reversed within a cooldown");
    assert(
      this.#since(this.#at.blind) >= cooldownMs,
      "missing metrics are not treated as zero load",
    );
    assert(!this.#isUpdating, "there is no scale-down during a rollout");
    assert(
      this.#replicas > 0 || this.#since(this.#at.use) >= idleMs,
      "a service in use stays awake",
    );
    const wasSeen = this.#since(this.#at.blind) > cooldownMs + windowMs;
    const recent = this.#needs.slice(-(cooldownMs + (wasSeen ? windowMs - tickMs : 0)) / tickMs);
    const lasting = recent.slice(5).map((_, i) => Math.min(...recent.slice(i, i + 6)));
    assert(
      this.#replicas >= Math.max(...lasting),
      "the replicas that a window needed are kept for a cooldown",
    );
    this.#at.down = this.#nowMs;
  }

  #checkConvergence(): void {
    const calmMs = this.#since(this.#at.change);
    const least = Math.min(max, (this.#level * 0.96) / 1.1);
    const most = Math.max(1, this.#min, Math.ceil(this.#level * 1.04));
    assert(calmMs < 2 * windowMs || this.#replicas >= least, "it grows within two windows");
    const isFree =
      this.#since(Math.max(this.#at.down, this.#at.reset)) > windowMs + 2 * tickMs &&
      this.#since(this.#at.late) > tickMs;
    assert(
      !isFree || calmMs < tickMs || this.#replicas >= Math.min(max, (this.#level * 0.96) / 2),
      "a surge is followed within half a window",
    );
    const isRising = this.#since(this.#at.up) < Math.min(windowMs, this.#since(this.#at.reset));
    assert(
      !isFree ||
        calmMs < tickMs ||
        !isRising ||
        this.#scalesByMemory ||
        this.#replicas >= least ||
        this.#since(this.#at.up) === 0,
      "a rise that has begun does not wait for the mean",
    );
    assert(calmMs < 2 * cooldownMs || this.#replicas <= most, "it shrinks within two cooldowns");
    assert(
      calmMs < 2 * idleMs || this.#level > 0 || this.#replicas === this.#min,
      "an idle service reaches its minimum",
    );
  }

  #placeTask(): void {
    const only = task({ revision: this.#isUpdating ? 0 : 1 });
    this.#state.set({ ...this.#state.get(), tasks: new Map([[only.id, only]]) });
  }

  #apply(command: Command): void {
    this.#state.set(applyAll([command], this.#state.get()));
  }

  #since(ms: number): number {
    return this.#nowMs - ms;
  }

  #happens(chance: number): boolean {
    return this.#random.next() < chance;
  }
}
