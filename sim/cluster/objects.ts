// Runs one seed of the `objects` simulation: the nodes and faults of the cluster simulation, with
// users who store API objects and run sandboxed pods.

import { withQuietChanges } from "../../src/lib/cell.ts";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";
import { Trace } from "../raft/trace.ts";
import { SimCluster } from "./cluster.ts";
import { checkReplication, findStrayContainer } from "./convergence.ts";
import type { SimDaemon } from "./daemon.ts";
import { frontendArea } from "./frontends.ts";
import { leaseArea } from "./leases.ts";
import { ClusterNemesis } from "./nemesis.ts";
import type { ObjectArea, UserView } from "./object-area.ts";
import { disruptionArea } from "./pod-disruptions.ts";
import { podEditArea } from "./pod-edits.ts";
import { secretArea } from "./pod-secrets.ts";
import { workloadArea } from "./pod-workloads.ts";
import { routeArea } from "./routes.ts";
import { pollMs, ServingTracker } from "./serving-tracker.ts";
import { drawClusterSwarm } from "./swarm.ts";
import { formCluster, submitAndWait } from "./world.ts";

const areas: readonly ObjectArea[] = [
  workloadArea,
  secretArea,
  frontendArea,
  routeArea,
  disruptionArea,
  podEditArea,
  leaseArea,
];

const activeMs = 70_000;
/** The mean time between the actions of each area. */
const actionGapMs = 3_000;
/** A container backs off for up to five minutes, and a job for six. */
const healMs = 900_000;

type Options = { readonly seed: number; readonly print?: ((line: string) => void) | undefined };

/** Returns the number of accepted commands by kind. @throws the first invariant violation. */
export async function runObjectSimulation(options: Options): Promise<Record<string, number>> {
  return await new ObjectWorld(options).run();
}

class ObjectWorld {
  readonly #random;
  readonly #cluster: SimCluster;
  readonly #nemesis: ClusterNemesis;
  readonly #accepted: Record<string, number> = {};
  #checkedIndex = 0;

  constructor({ seed, print }: Options) {
    const random = seededRandom(seed);
    // A pod with an ordinal would wait forever for a node that stays down.
    const swarm = { ...drawClusterSwarm(random), goneRate: 0, engineGoneRate: 0, cpuMillis: 4_000 };
    const lines = new Trace({ now: () => this.#cluster.queue.now, ...(print && { print }) });
    const trace = (text: () => string) => lines.line(text);
    const cluster = new SimCluster({
      swarm,
      random,
      trace,
      onDaemon: (_, daemon) => this.#watch(daemon),
      onRequest: ({ id }, command) => trace(() => `user at ${id}: ${JSON.stringify(command)}`),
      onResponse: () => undefined,
    });
    const checker = { state: { hasClockJumped: false }, serving: new ServingTracker(cluster) };
    this.#random = random;
    this.#cluster = cluster;
    this.#nemesis = new ClusterNemesis({ cluster, checker, swarm, random, trace });
  }

  async run(): Promise<Record<string, number>> {
    const cluster = this.#cluster;
    await formCluster(cluster);
    this.#poll();
    this.#nemesis.begin();
    for (const area of areas)
      for (let ms = 0; ms < activeMs; ms += randomBelow(this.#random, 2 * actionGapMs))
        cluster.queue.after(ms, () => this.#act(area));
    await cluster.advanceTo(cluster.queue.now + activeMs);
    this.#nemesis.end();
    await this.#awaitNone(() =>
      cluster.hasPendingRequests ? "a request is pending" : checkReplication(cluster),
    );
    // A workload cannot be repaired while its tombstone has the name.
    await this.#awaitNone(() =>
      cluster.committed.objects?.values().some((each) => each.awaitedService)
        ? "a deleted workload still awaits its pods"
        : undefined,
    );
    for (const area of areas) {
      const { leader } = cluster;
      if (!leader?.daemon) throw new Error("there is no leader after healing");
      for (const command of area.repair?.(
        this.#viewAt(leader.daemon, leader.process.clock.now()),
      ) ?? [])
        await submitAndWait(cluster, leader, command);
    }
    await this.#awaitNone(
      () =>
        areas.flatMap((area) => [...(area.checkConverged?.(cluster) ?? [])])[0] ??
        findStrayContainer(cluster) ??
        checkReplication(cluster),
    );
    return { ...this.#accepted, faults: this.#nemesis.faultCount };
  }

  async #awaitNone(findProblem: () => string | undefined): Promise<void> {
    const tookMs = await this.#cluster.until(healMs, () => findProblem() === undefined, 1_000);
    if (tookMs === undefined) throw new Error(`${healMs} ms after healing ${findProblem()}`);
  }

  #watch({ store }: SimDaemon): void {
    withQuietChanges(store.state).subscribe(() => {
      const state = store.state.get();
      if (state.index > this.#cluster.committed.index) this.#cluster.committed = state;
    });
    store.setObservers({
      applied: (entry) => {
        const { command, after } = entry;
        if (after.index <= this.#checkedIndex) return;
        this.#checkedIndex = after.index;
        this.#accepted[command.kind] = (this.#accepted[command.kind] ?? 0) + 1;
        for (const area of areas) this.#report(area.checkEntry?.(entry));
      },
      restored: () => undefined,
      snapshotTaken: () => undefined,
    });
  }

  #poll(): void {
    for (const area of areas) this.#report(area.checkAlways?.(this.#cluster));
    this.#cluster.queue.after(pollMs, () => this.#poll());
  }

  #report(violations: Iterable<string> = []): void {
    for (const text of violations) this.#cluster.reportViolation(text);
  }

  #act(area: ObjectArea): void {
    const { awake } = this.#cluster;
    const pickHost = () => awake[randomBelow(this.#random, awake.length)];
    const host = pickHost();
    if (host?.daemon === undefined) return;
    for (const command of area.draw(this.#viewAt(host.daemon, host.process.clock.now())))
      this.#cluster.submit(pickHost() ?? host, command);
  }

  #viewAt({ store, observations }: SimDaemon, nowMs: number): UserView {
    return {
      state: store.state.get(),
      observations: observations.get(),
      random: this.#random,
      nowMs,
    };
  }
}
