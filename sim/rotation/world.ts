// Runs one seed of the `rotation` simulation: the cluster key is rotated while secrets are written,
// voters change, nodes are removed, and hosts and links fail.

import { rotationView } from "../../src/features/key-rotation/rotation-view.ts";
import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import type { ClusterState, Command } from "../../src/model/state/index.ts";
import type { TrustRoot } from "../../src/model/state/keys/keyring.ts";
import { formatSealedKey } from "../../src/model/state/keys/sealed-key.ts";
import { sealedWrites } from "../../test/model/state/keys/sealed-writes.ts";
import { SimCluster } from "../cluster/cluster.ts";
import type { SimHost } from "../cluster/host.ts";
import { ClusterNemesis } from "../cluster/nemesis.ts";
import { ServingTracker } from "../cluster/serving-tracker.ts";
import { type ClusterSwarmConfig, drawClusterSwarm, faults } from "../cluster/swarm.ts";
import { formCluster } from "../cluster/world.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { RotationChecker } from "./checker.ts";
import { firstRoot, KeyHost, privateKeyOf, sealSymbolically } from "./key-host.ts";

const faultySeconds = 44;
const recoveryMs = 240_000;
/** Longer than a rotation without faults. */
const maxInFlightMs = 25_000;

/** @throws the first invariant violation. */
export function runRotationWorld(options: StorageRunOptions): Promise<Record<string, number>> {
  return new RotationWorld(options).run();
}

function drawRotationSwarm(random: Random): ClusterSwarmConfig {
  const ofNodes = faults.filter((fault) => !/engine|container|proxy/.test(fault));
  return {
    ...drawClusterSwarm(random),
    nodes: (random.next() < 0.8 ? 3 : 5) + randomBelow(random, 2),
    faults: ofNodes.filter(() => random.next() < 0.5),
    faultGapMs: 2_000 + randomBelow(random, 15_000),
    maxDownMs: 30_000,
    maxCutMs: 30_000,
    goneRate: 0,
    engineGoneRate: 0,
  };
}

class RotationWorld {
  readonly #context: StorageContext;
  readonly #cluster: SimCluster;
  readonly #nemesis: ClusterNemesis;
  readonly #hosts: readonly KeyHost[];
  readonly #checker: RotationChecker;
  /** The second at which a voter is removed. Such a run keeps three voters, and so its quorum. */
  readonly #removalAt: number | undefined;

  constructor(options: StorageRunOptions) {
    const random = seededRandom(options.seed);
    const swarm = drawRotationSwarm(random);
    const trace = (text: () => string) => this.#context.trace.line(text);
    const cluster = new SimCluster({
      swarm,
      random,
      trace,
      onDaemon: (_host, { store: { state }, raft }) => {
        const observe = () => this.#checker.observe(state.get(), raft.status.get().voters);
        state.subscribe(observe);
        observe();
      },
      onRequest: () => undefined,
      onResponse: (_host, _command, outcome) => {
        if (outcome.kind === "rejected" && outcome.message.includes("was rotated"))
          this.#context.count("late writes refused");
      },
    });
    const faultLog = { state: { hasClockJumped: false }, serving: new ServingTracker(cluster) };
    this.#cluster = cluster;
    this.#context = new StorageContext({ ...options, seed: randomBelow(random, 2 ** 31) }, cluster);
    this.#nemesis = new ClusterNemesis({ cluster, checker: faultLog, swarm, random, trace });
    this.#hosts = cluster.hosts.map((host) => new KeyHost(this.#context, host));
    this.#checker = new RotationChecker(this.#context, this.#hosts);
    const removes = swarm.nodes > 3 && this.#context.chance(0.6);
    this.#removalAt = removes ? randomBelow(random, faultySeconds / 2) : undefined;
    trace(() => JSON.stringify(swarm));
  }

  async run(): Promise<Record<string, number>> {
    const context = this.#context;
    this.#hosts[0]?.save([privateKeyOf(firstRoot)]);
    await formCluster(this.#cluster);
    await this.#await("three voters", () => this.#voters.length >= 3);
    // It stays away until the faults end, usually for a whole rotation.
    if (context.chance(0.4)) context.pickOne(this.#cluster.hosts).crash({ losesPower: true });
    for (const disk of this.#hosts) {
      disk.onGenerated = () => this.#maybeLose(disk.host);
      disk.onRetiring = () => this.#maybeWriteLate();
    }
    this.#nemesis.begin();
    for (let second = 0; second < faultySeconds; second += 1) {
      if (second === this.#removalAt) this.#removeVoter();
      this.#act();
      await context.advance(1_000);
      this.#checker.checkDisks();
    }
    for (const disk of this.#hosts) disk.onGenerated = () => undefined;
    await context.advance(1);
    this.#nemesis.end();
    await this.#await("the end of the rotation", () => this.#finish());
    return { ...context.counts, faults: this.#nemesis.faultCount };
  }

  get #voters() {
    return this.#cluster.leader?.daemon?.raft.status.get().voters ?? [];
  }

  #act(): void {
    const context = this.#context;
    if (context.chance(0.3)) this.#startRotation();
    if (context.chance(0.2)) this.#consent();
    if (context.chance(0.6)) this.#writeSecret();
    if (context.chance(0.08)) this.#changeVoters();
    if (context.chance(0.05))
      context.pickOne(this.#hosts).fullUntilMs = context.now + randomBelow(context.random, 20_000);
  }

  #finish(): boolean {
    // Real peers disconnect a removed leader. The simulated Raft transport would let it lead forever.
    for (const host of this.#cluster.hosts)
      if (this.#checker.state.removedNodes.has(host.id)) host.crash({ losesPower: false });
    this.#checker.checkDisks();
    if (this.#checker.state.keyring === undefined) {
      this.#startRotation();
      return false;
    }
    this.#consent();
    return this.#voters.length > 0 && this.#checker.isSettled(this.#voters);
  }

  /** Takes away the only holder of a new key. */
  #maybeLose(host: SimHost): void {
    if (this.#context.chance(0.25)) this.#context.after(0, () => this.#nemesis.isolate(host));
  }

  #startRotation(): void {
    this.#submit({ kind: "rotate_key", step: { kind: "start", first: firstRoot, nowMs: 1 } });
  }

  /** Agrees to whatever some node lists, as `--yes` does. */
  #consent(): void {
    const daemon = this.#context.pick(this.#cluster.awake)?.daemon;
    if (daemon === undefined) return;
    const { absentNodes, tokens } = rotationView({
      state: daemon.store.state.get(),
      observations: daemon.observations.get(),
      log: daemon.raft.status.get(),
      nowMs: 1,
    });
    const ids = [...absentNodes, ...tokens].map(({ id }) => id);
    if (ids.length > 0) this.#submit({ kind: "rotate_key", step: { kind: "consent", ids } });
  }

  /** Seals to the key that some node takes for active. The write may arrive much later. */
  #writeSecret(): void {
    const context = this.#context;
    const state = context.pick(this.#cluster.awake)?.daemon?.store.state.get();
    if (state === undefined) return;
    const root = state.keyring?.active ?? firstRoot;
    const command = this.#drawWrite(state, root);
    const delayMs = context.chance(0.5) ? 0 : randomBelow(context.random, maxInFlightMs);
    context.after(delayMs, () => this.#submit(command));
  }

  #maybeWriteLate(): Command | undefined {
    const { state } = this.#checker;
    const old = state.keyring?.previous[0];
    return old && this.#context.chance(0.3) ? this.#drawWrite(state, old) : undefined;
  }

  #drawWrite(state: ClusterState, root: TrustRoot): Command {
    const context = this.#context;
    const seal = () => {
      const sealed = sealSymbolically(`secret${context.serial()}`, root);
      return { key: formatSealedKey(sealed, root.generation), box: "" };
    };
    return context.pickOne(sealedWrites(state, context.pickOne(["a", "b", "c"]), seal));
  }

  #changeVoters(): void {
    const context = this.#context;
    context.count("voter changes requested");
    if (this.#removalAt !== undefined) {
      this.#submit({ kind: "set_max_voters", maxVoters: context.pickOne([3, 5]) });
    } else if (context.chance(0.5)) {
      this.#submit({ kind: "set_max_voters", maxVoters: context.pickOne([1, 3, 5]) });
    } else {
      const nodeId = context.pickOne(this.#cluster.hosts).id;
      this.#submit({
        kind: "set_eligibility",
        nodeId,
        eligibility: context.pickOne(["active", "drain"]),
      });
    }
  }

  /** Its daemon goes on running, and asks for keys until the faults end. */
  #removeVoter(): void {
    if (this.#voters.length < 3) return;
    this.#submit({ kind: "remove_node", nodeId: this.#context.pickOne(this.#voters) });
  }

  #submit(command: Command): void {
    const host = this.#context.pick(this.#cluster.awake);
    if (host !== undefined) this.#cluster.submit(host, command);
  }

  async #await(what: string, isDone: () => boolean): Promise<void> {
    if ((await this.#cluster.until(recoveryMs, isDone, 1_000)) !== undefined) return;
    const disks = this.#checker.members.map(
      ({ host, keys }) => `${host.id}: ${keys.map((key) => key.generation)}`,
    );
    const keyring = JSON.stringify(this.#checker.state.keyring);
    throw new Error(
      `liveness: timed out waiting for ${what}; voters ${this.#voters}; ${disks.join("; ")}; ${keyring}`,
    );
  }
}
