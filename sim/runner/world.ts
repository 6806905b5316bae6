// Runs one seed of the Raft runner simulation.

import { randomBelow, seededRandom } from "../../src/lib/index.ts";
import { minElectionTimeoutMs } from "../../src/raft/index.ts";
import { SimClusterNetwork } from "../cluster-network.ts";
import { Trace } from "../raft/trace.ts";
import { VirtualTime } from "../virtual-time.ts";
import { SentEntries } from "./checked-transport.ts";
import { RunnerChecker } from "./checker.ts";
import { RunnerClients } from "./clients.ts";
import type { RunnerContext } from "./context.ts";
import { RunnerHost } from "./host.ts";
import { RunnerNemesis } from "./nemesis.ts";
import { drawRunnerSwarm, type RunnerSwarmConfig } from "./swarm.ts";

export type RunnerRun = {
  readonly nodes: number;
  readonly seconds: number;
  readonly writes: number;
  readonly completedCalls: number;
  readonly terms: number;
  readonly starts: number;
  readonly faultCount: number;
  readonly store: "memory" | "file";
  readonly healedMs: number;
};

const startMs = 20_000;
/** Covers the 15 s timeout of a broken connection and the 5 s timeout of a snapshot chunk. */
const healMs = 40_000;
const healElectionTimeouts = 60;
/** Interval at which nodes learn each other's applied index. */
const gossipMs = 400;

/**
 * Runs Raft nodes as the daemon does, injects faults, heals them, and requires all nodes to
 * converge. The seed determines everything.
 * @throws if an invariant is violated.
 */
export async function runRunnerWorld({
  seed,
  print,
}: {
  readonly seed: number;
  readonly print?: (line: string) => void;
}): Promise<RunnerRun> {
  return await new World(seed, print).run();
}

class World extends VirtualTime {
  readonly #swarm: RunnerSwarmConfig;
  readonly #context: RunnerContext;
  readonly #hosts: readonly RunnerHost[];
  readonly #clients: RunnerClients;
  readonly #nemesis: RunnerNemesis;

  constructor(seed: number, print: ((line: string) => void) | undefined) {
    super();
    const random = seededRandom(Math.imul(seed, 2_654_435_761) + 29);
    const swarm = drawRunnerSwarm(random);
    const { queue } = this;
    const trace = new Trace({ now: () => queue.now, ...(print === undefined ? {} : { print }) });
    const traceLine = (text: () => string) => trace.line(text);
    traceLine(() => `seed ${seed}: ${JSON.stringify(swarm)}`);
    const { conditions, snapshotBytes } = swarm;
    const reportViolation = (text: string) => this.reportViolation(text);
    this.#swarm = swarm;
    this.#context = {
      queue,
      random,
      swarm,
      trace: traceLine,
      reportViolation,
      links: new SimClusterNetwork({
        queue,
        random,
        conditions: { ...conditions, lossRate: 0 },
        trace: traceLine,
      }),
      checker: new RunnerChecker({ reportViolation, snapshotBytes }),
      markPendingWork: () => this.markPendingWork(),
    };
    const sent = new SentEntries();
    const slow = swarm.hasSlowDisk ? swarm.nodes - 1 - randomBelow(random, 2) : undefined;
    this.#hosts = Array.from({ length: swarm.nodes }, (_, at) => {
      const clockRate = 1 + swarm.clockSkew * (2 * random.next() - 1);
      const others = () => this.#hosts.map(({ id }) => id);
      const maxWriteMs = at === slow ? swarm.slowWriteMs : swarm.maxWriteMs;
      return new RunnerHost(this.#context, { name: `n${at}`, clockRate, others, sent, maxWriteMs });
    });
    this.#clients = new RunnerClients(this.#context, this.#hosts);
    this.#nemesis = new RunnerNemesis(this.#context, this.#hosts);
  }

  async run(): Promise<RunnerRun> {
    const { links, checker, trace: traceLine } = this.#context;
    await this.#bootstrap();
    links.conditions = this.#swarm.conditions;
    links.disorder = this.#swarm.disorder;
    this.#clients.begin();
    this.#nemesis.start();
    await this.advanceTo(this.queue.now + this.#swarm.faultsMs);
    this.#clients.end();
    this.#nemesis.stop();
    const healedMs = await this.#recover();
    traceLine(() => `recovered ${healedMs} ms after healing`);
    return {
      nodes: this.#hosts.length,
      seconds: Math.round(this.queue.now / 1_000),
      writes: checker.writes,
      completedCalls: this.#clients.completedCalls,
      terms: checker.terms,
      starts: this.#hosts.reduce((sum, { starts }) => sum + starts, 0),
      faultCount: this.#nemesis.faultCount,
      store: this.#swarm.store,
      healedMs,
    };
  }

  /** Bootstraps the cluster on the first node and adds the others. */
  async #bootstrap(): Promise<void> {
    const [first, ...others] = this.#hosts;
    first?.start({ isFirst: true });
    for (const host of others) host.start({ isFirst: false });
    this.#gossip();
    const { voters: count, learnerRate } = this.#swarm;
    const ids = this.#hosts.map(({ id }) => id);
    const voters = ids.slice(0, count);
    const isDrawn = () => this.#context.random.next() < learnerRate;
    const target = { voters, learners: ids.slice(count).filter(isDrawn) };
    const isDone = () => {
      const status = first?.active?.runner.status.get();
      return status?.isSettled === true && status.voters.length === voters.length;
    };
    const isLeading = () => first?.isLeader === true && this.#hosts.every(({ active }) => active);
    const leadsAfter = await this.until(startMs, isLeading, 20);
    await this.advanceTo(this.queue.now + 2 * minElectionTimeoutMs(this.#swarm.timing));
    this.#nemesis.change(target);
    const tookMs = await this.until(startMs, isDone, 20);
    if (leadsAfter === undefined || tookMs === undefined)
      throw new Error("the cluster did not start");
  }

  /**
   * Simulates gossip: each node learns the highest applied index among the nodes that it reaches.
   */
  #gossip(): void {
    this.queue.after(gossipMs, () => {
      const { links } = this.#context;
      for (const { id, active } of this.#hosts) {
        const heads = this.#hosts
          .filter((other) => other.active !== undefined && !links.isCut(other.id, id))
          .map((other) => other.active?.runner.status.get().appliedIndex ?? 0);
        active?.process.dispatch(() => active.knownHead.set(Math.max(0, ...heads)));
      }
      this.#gossip();
    });
  }

  async #recover(): Promise<number> {
    const fromMs = this.queue.now;
    const limitMs = healMs + healElectionTimeouts * minElectionTimeoutMs(this.#swarm.timing);
    let fresh: ReturnType<RunnerClients["callAllNodes"]> | undefined;
    const problem = () => this.#clients.pendingCall ?? this.#findDivergence();
    await this.#awaitNoProblem(limitMs, problem);
    fresh = this.#clients.callAllNodes();
    await this.#awaitNoProblem(limitMs, () => fresh?.missing() ?? problem());
    const historyProblem = this.#clients.findHistoryProblem();
    if (historyProblem !== undefined) throw new Error(historyProblem);
    return this.queue.now - fromMs;
  }

  async #awaitNoProblem(limitMs: number, problem: () => string | undefined): Promise<void> {
    const isRecovered = () => {
      this.#nemesis.startAll();
      return problem() === undefined;
    };
    const tookMs = await this.until(limitMs, isRecovered);
    if (tookMs === undefined) throw new Error(`${limitMs} ms after healing ${problem()}`);
  }

  /** Describes what has not converged, or returns undefined. */
  #findDivergence(): string | undefined {
    const leaders = this.#hosts.filter(({ isLeader }) => isLeader);
    const [leader] = leaders;
    const head = leader?.active;
    if (head === undefined || leaders.length > 1) return `${leaders.length} nodes lead`;
    const status = head.runner.status.get();
    if (!status.isSettled) return "a membership change has not finished";
    for (const { id, active } of this.#hosts) {
      if (active === undefined) return `${id} is not running`;
      const { appliedIndex, term } = active.runner.status.get();
      if (appliedIndex !== status.commitIndex) {
        return `${id} has applied ${appliedIndex} of ${status.commitIndex}`;
      }
      // A non-member may have campaigned before its removal, which is harmless.
      const isMember = [...status.voters, ...status.learners].includes(id);
      if (isMember && term !== status.term) return `${id} is in term ${term}, not ${status.term}`;
      const { count, digest } = active.state;
      if (count !== head.state.count || digest !== head.state.digest) {
        return `the state of ${id} differs from that of ${leader?.id}`;
      }
      const { everyEntries } = this.#swarm.snapshots;
      const snapshotIndex = active.storage.snapshotMeta()?.index ?? 0;
      if (appliedIndex - snapshotIndex >= everyEntries) {
        return `${id} has no snapshot since ${snapshotIndex}, at ${appliedIndex}`;
      }
    }
    return undefined;
  }
}
