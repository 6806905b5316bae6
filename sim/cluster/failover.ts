// Runs one seed of the `failover` simulation: a replicated volume on the nodes of the cluster
// simulation, whose leases depend on real elections, read barriers and failure detection.

import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { updateGroup } from "../../src/model/state/replication/group-commands.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { SimCluster } from "./cluster.ts";
import { ClusterNemesis } from "./nemesis.ts";
import { ClusterDatabase } from "./replicated-volume.ts";
import { ServingTracker } from "./serving-tracker.ts";
import { type ClusterSwarmConfig, drawClusterSwarm } from "./swarm.ts";
import { formCluster, submitAndWait } from "./world.ts";

const rounds = 3;
/** Faults end before or after a failover, which takes about 40 s. */
const maxFaultMs = 100_000;
const recoveryMs = 300_000;

/** @throws the first invariant violation. */
export async function runFailoverSimulation(
  options: StorageRunOptions,
): Promise<Record<string, number>> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "skein-sim-"));
  return await new FailoverWorld(options, directory.path).run();
}

function drawFailoverSwarm(random: Random): ClusterSwarmConfig {
  const swarm = drawClusterSwarm(random);
  return {
    ...swarm,
    nodes: Math.min(swarm.nodes, 5),
    // Without the engine, not even the watchdog can end a container.
    // See docs/design/scheduling.md#fencing.
    faults: swarm.faults.filter((fault) => fault !== "engine_unreachable"),
    faultGapMs: 25_000,
    maxDownMs: maxFaultMs,
    maxPauseMs: maxFaultMs,
    maxCutMs: maxFaultMs,
    goneRate: 0,
    engineGoneRate: 0,
  };
}

class FailoverWorld {
  readonly #context: StorageContext;
  readonly #cluster: SimCluster;
  readonly #database: ClusterDatabase;
  readonly #nemesis: ClusterNemesis;

  constructor(options: StorageRunOptions, directory: string) {
    const random = seededRandom(options.seed);
    const swarm = drawFailoverSwarm(random);
    const trace = (text: () => string) => this.#context.trace.line(text);
    const cluster = new SimCluster({
      swarm,
      random,
      trace,
      onDaemon: (_host, daemon) => this.#database.observe(daemon),
      onRequest: () => undefined,
      onResponse: () => undefined,
    });
    const checker = { state: { hasClockJumped: false }, serving: new ServingTracker(cluster) };
    this.#cluster = cluster;
    // A seed of its own, or the storage would repeat the draws of the cluster.
    this.#context = new StorageContext({ ...options, seed: randomBelow(random, 2 ** 31) }, cluster);
    this.#database = new ClusterDatabase(this.#context, cluster, directory);
    this.#nemesis = new ClusterNemesis({ cluster, checker, swarm, random, trace });
    trace(() => JSON.stringify(swarm));
  }

  async run(): Promise<Record<string, number>> {
    await formCluster(this.#cluster);
    await this.#deploy();
    this.#writeEverySecond();
    this.#nemesis.begin();
    for (let round = 0; round < rounds; round += 1) {
      if (this.#context.chance(0.4)) await this.#beginOperation();
      this.#isolatePrimary();
      await this.#advanceUpTo(1.5 * maxFaultMs);
    }
    this.#nemesis.end();
    await this.#context.advance(10_000);
    this.#database.isIdle = true;
    await this.#awaitHealth();
    // A former primary that is no standby may still be setting its last writes aside.
    await this.#context.advance(10_000);
    this.#database.checkDiverged();
    return { ...this.#context.counts, faults: this.#nemesis.faultCount };
  }

  async #deploy(): Promise<void> {
    const [host] = this.#cluster.hosts;
    assert(host !== undefined, "a cluster has a host");
    this.#database.file.count = this.#context.pickOne([2, 3]);
    const specs = [this.#database.spec];
    const nowMs = host.process.clock.now();
    await submitAndWait(this.#cluster, host, { kind: "put_services", specs, nowMs });
    await this.#awaitHealth();
  }

  #writeEverySecond(): void {
    this.#database.write();
    this.#context.after(1_000, () => this.#writeEverySecond());
  }

  /** A move or a failover by the operator, which the next fault may interrupt. */
  async #beginOperation(): Promise<void> {
    const { group } = this.#database;
    const { leader } = this.#cluster;
    const standby = this.#context.pick(group?.inSync ?? []);
    if (group === undefined || leader === undefined || standby === undefined) return;
    const request = this.#context.chance(0.5)
      ? { kind: "move" as const, to: standby }
      : { kind: "failover" as const, candidates: [standby] };
    this.#cluster.submit(leader, updateGroup(group, { kind: "begin", request }));
    await this.#advanceUpTo(this.#context.pickOne([100, 10_000]));
  }

  #isolatePrimary(): void {
    const primary = this.#cluster.hosts.find(({ id }) => id === this.#database.group?.primary);
    assert(primary !== undefined, "the volume has a primary");
    if (primary === this.#cluster.leader) this.#context.count("isolated as leader");
    this.#nemesis.isolate(primary);
  }

  #advanceUpTo(maxMs: number): Promise<void> {
    return this.#context.advance(randomBelow(this.#context.random, maxMs));
  }

  async #awaitHealth(): Promise<void> {
    const tookMs = await this.#cluster.until(recoveryMs, () => this.#database.isHealthy, 1_000);
    if (tookMs === undefined)
      throw new Error(`liveness: no recovery from ${JSON.stringify(this.#database.group)}`);
  }
}
