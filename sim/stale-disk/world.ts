// Runs one seed of the `stale-disk` simulation: a node's disk is copied, and later either replaces
// that disk or boots beside it. Whole nodes run the production disk check, also through faults.

import {
  assert,
  type NodeId,
  type Random,
  randomBelow,
  seededRandom,
} from "../../src/lib/index.ts";
import { DiskCheck } from "../../src/node/identity/stale-disk/disk-check.ts";
import type { GenerationFile } from "../../src/node/identity/stale-disk/generation-store.ts";
import { serviceSpec } from "../../test/builders.ts";
import { SimCluster } from "../cluster/cluster.ts";
import type { SimHost } from "../cluster/host.ts";
import { ClusterNemesis } from "../cluster/nemesis.ts";
import { ServingTracker } from "../cluster/serving-tracker.ts";
import { type ClusterSwarmConfig, drawClusterSwarm, type Fault } from "../cluster/swarm.ts";
import { formCluster, submitAndWait } from "../cluster/world.ts";
import { MemoryDisk } from "../memory-disk.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { StaleDiskChecker } from "./checker.ts";
import { CloneNetwork, createCloneHost } from "./clone.ts";

const faultsMs = 15_000;
/** The original reconnects, advances its generation, and its recorders save that. */
const recordedAfterMs = 35_000;
const slowWriteMs = 500;
const recoveryMs = 60_000;
/** Longer than a node waits for a leader before it starts its tasks. */
const maxUnpluggedMs = 25_000;

const nodeFaults: readonly Fault[] = [
  "crash",
  "power_loss",
  "mass_restart",
  "pause",
  "cut",
  "one_way_cut",
  "partition",
  "loss",
  "slow_disk",
];

/** @throws the first invariant violation. */
export async function runStaleDiskWorld(
  options: StorageRunOptions,
): Promise<Record<string, number>> {
  return await new StaleDiskWorld(options).run();
}

function drawSwarm(random: Random): ClusterSwarmConfig {
  const sizes = [2, 3, 3, 3, 3, 4, 5, 6];
  return {
    ...drawClusterSwarm(random),
    nodes: sizes[randomBelow(random, sizes.length)] ?? 3,
    faults: nodeFaults.filter(() => random.next() < 0.6),
    faultGapMs: 2_000,
    maxDownMs: 8_000,
    maxPauseMs: 8_000,
    maxCutMs: 15_000,
    goneRate: 0,
    engineGoneRate: 0,
  };
}

class StaleDiskWorld {
  readonly #context: StorageContext;
  readonly #cluster: SimCluster;
  readonly #checker: StaleDiskChecker;
  readonly #swarm: ClusterSwarmConfig;
  #isWriting = true;
  #hasFaults = false;

  constructor(options: StorageRunOptions) {
    const random = seededRandom(options.seed);
    const ignore = () => undefined;
    this.#swarm = drawSwarm(random);
    this.#cluster = new SimCluster({
      swarm: this.#swarm,
      random,
      trace: (text) => this.#context.trace.line(text),
      onDaemon: ignore,
      onRequest: ignore,
      onResponse: ignore,
    });
    // A seed of its own, or the scenario would repeat the draws of the cluster.
    const seed = randomBelow(random, 2 ** 31);
    this.#context = new StorageContext({ ...options, seed }, this.#cluster);
    this.#checker = new StaleDiskChecker(this.#context, this.#cluster);
    this.#cluster.links.onSend = (from, messages) => this.#checker.onRaftMessages(from, messages);
    for (const host of this.#cluster.hosts) this.#equip(host, () => false);
    this.#context.trace.line(() => JSON.stringify(this.#swarm));
  }

  async run(): Promise<Record<string, number>> {
    const context = this.#context;
    await this.#deploy();
    this.#writeRegularly();
    const original = context.pickOne(this.#cluster.hosts);
    const snapshot = new MemoryDisk(context.random);
    const takeSnapshot = () => {
      context.trace.line(() => `SNAPSHOT of ${original.id}`);
      snapshot.copyFrom(original.disk);
    };
    await this.#withFaults(async () => takeSnapshot());
    await context.advance(recordedAfterMs);
    // With two nodes, one is the only voter, and its last seconds exist nowhere else.
    const isYoung = this.#cluster.hosts.length > 2 && context.chance(0.25);
    if (isYoung) {
      takeSnapshot();
      await this.#advanceUpTo(5_000);
    }
    const isClone = context.chance(0.5);
    const boot = () =>
      isClone ? this.#bootClone(original, snapshot) : this.#revert(original, snapshot, { isYoung });
    const hasFaults = !isYoung && context.chance(0.6);
    await (hasFaults ? this.#withFaults(boot) : boot());
    await this.#checkOutcome({ mustNameCause: !isClone && !hasFaults });
    context.count(`${isYoung ? "young" : "old"} ${isClone ? "clones" : "snapshots"}`);
    return context.counts;
  }

  #equip(host: SimHost, isOriginalRunning: () => boolean): void {
    host.engine.program = () => this.#checker.onTaskStart(host);
    host.openDiskCheck = (node) => {
      return new DiskCheck({
        ...node,
        file: this.#openGenerations(host),
        isOriginalRunning: async () => isOriginalRunning(),
        onStale: (evidence, notified) => {
          this.#context.trace.line(() => `${host.id} STANDS BACK: ${evidence}`);
          this.#checker.onStandsBack(host, evidence);
          host.standsBack = true;
          void notified.then(() => host.crash({ losesPower: false }));
        },
      });
    };
  }

  /** Among faults, some writes are slow, and the power fails before or after they end. */
  #openGenerations(host: SimHost): GenerationFile {
    const context = this.#context;
    const { process } = host;
    const file = host.disk.openGenerations(process);
    const cutPower = () => {
      if (!this.#hasFaults || host.process !== process) return;
      context.count("power losses at a write");
      host.crash({ losesPower: true });
      context.after(1_000, () => host.start({ isFirst: false, seeds: this.#listPeers(host) }));
    };
    return {
      load: file.load,
      save: async (content) => {
        if (this.#hasFaults && this.#cluster.hosts.includes(host) && context.chance(0.1)) {
          context.after(randomBelow(context.random, 2 * slowWriteMs), cutPower);
          await process.clock.sleep(slowWriteMs, new AbortController());
        }
        await file.save(content);
      },
    };
  }

  #listPeers(host: SimHost): readonly NodeId[] {
    return this.#cluster.hosts.filter((other) => other !== host).map(({ id }) => id);
  }

  /** Gives every node a task, which it starts again after each boot. */
  async #deploy(): Promise<void> {
    const { hosts } = this.#cluster;
    const [first] = hosts;
    assert(first !== undefined, "a cluster has a host");
    await formCluster(this.#cluster);
    const specs = [serviceSpec({ mode: { kind: "global" } })];
    const nowMs = first.process.clock.now();
    await submitAndWait(this.#cluster, first, { kind: "put_services", specs, nowMs });
    const isRunning = () => hosts.every(({ engine }) => engine.running().length > 0);
    await this.#await(isRunning, () => "liveness: the tasks do not start");
    await this.#context.advance(3_000);
  }

  #writeRegularly(): void {
    if (!this.#isWriting) return;
    const id = `t${this.#context.serial()}`;
    const secretHash = "0".repeat(64);
    const token = { id, role: "node", secretHash, expiresAtMs: 2 ** 50, createdAtMs: 0 } as const;
    const host = this.#context.pick(this.#cluster.awake.filter(({ standsBack }) => !standsBack));
    // A reverted sole voter is no intact majority, so nothing that it acknowledges counts.
    const isLost = this.#cluster.hosts.length === 2 && host === this.#checker.stale?.host;
    const onOutcome = ({ kind }: { readonly kind: string }) => {
      if (kind === "accepted") this.#checker.onAcknowledged(id);
    };
    if (host && !isLost) this.#cluster.submit(host, { kind: "put_token", token }, { onOutcome });
    this.#context.after(500 + randomBelow(this.#context.random, 3_000), () =>
      this.#writeRegularly(),
    );
  }

  /** Runs `act` at a random moment among faults, which are then healed. */
  async #withFaults(act: () => Promise<void>): Promise<void> {
    const cluster = this.#cluster;
    const checker = { state: { hasClockJumped: false }, serving: new ServingTracker(cluster) };
    const nemesis = new ClusterNemesis({
      ...cluster.context,
      cluster,
      checker,
      swarm: this.#swarm,
    });
    nemesis.begin();
    this.#hasFaults = true;
    await this.#advanceUpTo(faultsMs);
    await act();
    await this.#advanceUpTo(faultsMs);
    this.#hasFaults = false;
    nemesis.end();
  }

  async #revert(host: SimHost, snapshot: MemoryDisk, { isYoung }: { readonly isYoung: boolean }) {
    const { links } = this.#cluster;
    const others = this.#listPeers(host);
    const isUnplugged = !isYoung && this.#context.chance(0.3);
    // Its containers end with the power, also if the daemon had crashed before.
    host.start({ isFirst: false, seeds: others });
    host.crash({ losesPower: true });
    this.#context.trace.line(() => `${host.id} is REVERTED${isUnplugged ? ", unplugged" : ""}`);
    host.disk.copyFrom(snapshot);
    this.#checker.stale = { host, isRecognizable: !isYoung, wasUnplugged: () => isUnplugged };
    for (const other of isUnplugged ? others : []) {
      links.cut(host.id, other);
      links.cut(other, host.id);
    }
    await this.#advanceUpTo(this.#context.pickOne([100, 10_000]));
    host.start({ isFirst: false, seeds: others });
    if (!isUnplugged) return;
    await this.#advanceUpTo(maxUnpluggedMs);
    links.healAll();
  }

  async #bootClone(original: SimHost, snapshot: MemoryDisk): Promise<void> {
    const links = new CloneNetwork(this.#cluster);
    const host = createCloneHost(this.#cluster, links, original);
    const isUnplugged = this.#context.chance(0.5);
    this.#context.trace.line(() => `${host.id} is CLONED${isUnplugged ? ", unplugged" : ""}`);
    this.#equip(host, () => links.isPlugged && original.isAwake);
    host.disk.copyFrom(snapshot);
    // The clone shares the original's links, and so its network faults.
    const wasUnplugged = () => isUnplugged || original.disturbedAtMs >= host.startedAtMs;
    this.#checker.stale = { host, isRecognizable: true, wasUnplugged };
    links.onSend = (from, messages) => this.#checker.onRaftMessages(from, messages);
    links.isPlugged = !isUnplugged;
    host.start({ isFirst: false, seeds: [] });
    if (isUnplugged) await this.#advanceUpTo(maxUnpluggedMs);
    links.isPlugged = true;
  }

  async #checkOutcome({ mustNameCause }: { readonly mustNameCause: boolean }): Promise<void> {
    assert(this.#checker.stale !== undefined, "a stale disk has booted");
    const { host, isRecognizable } = this.#checker.stale;
    if (isRecognizable) {
      await this.#await(
        () => host.standsBack,
        () => `liveness: ${host.id} goes on with an older disk`,
      );
    }
    // Long enough for the intact nodes to exchange another generation.
    await this.#context.advance(12_000);
    if (host.standsBack) this.#context.count("stood back");
    if (host.standsBack && mustNameCause) {
      await this.#await(
        () => this.#checker.isCauseKnown(host.id),
        () => `cause: not every node knows why ${host.id} is down`,
      );
    }
    this.#isWriting = false;
    const [founder, ...others] = this.#cluster.hosts;
    const isMajorityLost = others.length === 1 && founder?.standsBack === true;
    if (isMajorityLost) return;
    await this.#await(
      () => this.#cluster.leader !== undefined && this.#checker.findMissingChange() === undefined,
      () => `lost change: ${this.#checker.findMissingChange() ?? "there is no leader"}`,
    );
  }

  async #await(isDone: () => boolean, describe: () => string): Promise<void> {
    if ((await this.#cluster.until(recoveryMs, isDone, 500)) === undefined)
      throw new Error(describe());
  }

  #advanceUpTo(maxMs: number): Promise<void> {
    return this.#context.advance(randomBelow(this.#context.random, maxMs));
  }
}
