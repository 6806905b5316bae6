// Runs one seed of the Raft core simulation: injects faults, heals them, then checks liveness and
// linearizability.

import { type NodeId, nodeId, seededRandom } from "../../src/lib/index.ts";
import { encodeConfiguration, simpleConfiguration } from "../../src/raft/configuration.ts";
import type { Entry, SaveBatch } from "../../src/raft/log-storage.ts";
import type { Outgoing } from "../../src/raft/message.ts";
import { Violation } from "./checker.ts";
import { RaftClients } from "./clients.ts";
import { RaftSimContext } from "./context.ts";
import { Followers } from "./followers.ts";
import { MembershipDriver } from "./membership.ts";
import { RaftNemesis } from "./nemesis.ts";
import { RaftSimNetwork } from "./network.ts";
import { RaftSimNode } from "./node.ts";
import type { PlantedRaftBug } from "./planted-bugs.ts";
import { drawRaftSwarm } from "./swarm.ts";
import { describeMessage } from "./trace.ts";

/** Duration of the fault phase. */
const faultyTicks = 800;
/** The cluster must recover within this many election timeouts, plus the time to catch up. */
const healingElectionTimeouts = 100;
const catchUpTicks = 3_000;
/** More queued events indicate a self-sustaining message storm. */
const maxEvents = 6_000;

export type RunOptions = {
  readonly seed: number;
  readonly bug?: PlantedRaftBug | undefined;
  /** Receives the trace, line by line. */
  readonly print?: (line: string) => void;
};

export type RunResult = {
  readonly steps: number;
  readonly committed: number;
  readonly acknowledged: number;
  readonly reads: number;
  /** Registers whose history was too long to decide. */
  readonly undecided: number;
  readonly store: "memory" | "file";
};

/** The seed determines the whole run. @throws if an invariant is violated. */
export async function runRaftWorld(options: RunOptions): Promise<RunResult> {
  return await new World(options).run();
}

class World {
  readonly #context: RaftSimContext;
  readonly #network: RaftSimNetwork;
  readonly #nodes: readonly RaftSimNode[];
  readonly #byId: ReadonlyMap<NodeId, RaftSimNode>;
  readonly #clients: RaftClients;
  readonly #membership: MembershipDriver;

  constructor({ seed, bug, print }: RunOptions) {
    const random = seededRandom(Math.imul(seed, 2_654_435_761) + 17);
    const swarm = drawRaftSwarm(random);
    const context = new RaftSimContext({ random, swarm, bug, print });
    this.#context = context;
    context.trace.line(() => `seed ${seed}: ${JSON.stringify(swarm)}`);
    this.#network = new RaftSimNetwork(context);
    this.#nodes = this.#createNodes();
    this.#byId = new Map(this.#nodes.map((node) => [node.id, node]));
    this.#clients = new RaftClients(context, this.#network, this.#nodes);
    this.#membership = new MembershipDriver(context, this.#network, this.#nodes);
    new Followers(context, this.#network, this.#nodes);
    new RaftNemesis({
      context,
      network: this.#network,
      nodes: this.#nodes,
      clients: this.#clients,
    });
    for (const node of this.#nodes) node.start();
  }

  async run(): Promise<RunResult> {
    const { checker, swarm, queue, trace } = this.#context;
    await this.#runUntil(faultyTicks);
    const broken = this.#heal();
    await this.#recover(broken);
    const undecided = this.#clients.checkHistory();
    const { size: acknowledged } = checker.acknowledged;
    trace.line(() => `recovered at ${queue.now.toFixed(0)}`);
    return {
      steps: this.#context.steps,
      committed: checker.highestCommit,
      acknowledged,
      reads: this.#clients.reads,
      undecided,
      store: swarm.store,
    };
  }

  #createNodes(): readonly RaftSimNode[] {
    const context = this.#context;
    const { nodes, initialVoters } = context.swarm;
    const ids = Array.from({ length: nodes }, (_, number) => nodeId(`n${number}`));
    const voters = ids.slice(0, initialVoters);
    const first = createBootstrapBatch(voters);
    const slow = context.below(nodes);
    return ids.map(
      (id, number) =>
        new RaftSimNode({
          id,
          number,
          context,
          send: (from, outgoing) => this.#send(from, outgoing),
          first: voters.includes(id) ? first : undefined,
          isDiskSlow: number === slow,
        }),
    );
  }

  #send(from: RaftSimNode, { to, message }: Outgoing): void {
    const target = this.#byId.get(to);
    if (target === undefined) return;
    this.#network.send(from, target, {
      deliver: () => target.process?.receive(from.id, message),
      label: () => describeMessage(message),
    });
  }

  async #runUntil(time: number): Promise<void> {
    const context = this.#context;
    const { queue } = context;
    for (let at = queue.nextAt; at !== undefined && at <= time; at = queue.nextAt) {
      if (queue.size > maxEvents) throw new Violation("message storm");
      queue.runNext();
      if (context.isSettling) {
        context.isSettling = false;
        await new Promise((resolve) => setImmediate(resolve));
      }
      if (context.failure !== undefined) throw context.failure.error;
    }
    queue.now = time;
  }

  /** Ends all faults. May leave one node broken, which it returns. */
  #heal(): RaftSimNode | undefined {
    const { trace } = this.#context;
    this.#context.isFaulty = false;
    this.#network.heal();
    const broken = this.#chooseBroken();
    for (const node of this.#nodes) {
      node.resume();
      if (node !== broken) node.start();
    }
    trace.line(() => `faults HEALED, still broken: ${broken?.id ?? "none"}`);
    return broken;
  }

  /**
   * Breaks one node if every quorum survives that: all configurations must be settled and have at
   * least three voters.
   */
  #chooseBroken(): RaftSimNode | undefined {
    if (!this.#context.swarm.keepsOneBroken) return undefined;
    const mayBreak = this.#nodes.every(({ process }) => {
      if (process === undefined) return false;
      const { voters } = process.raft.configuration;
      return process.raft.isConfigurationSettled && (voters.length === 0 || voters.length >= 3);
    });
    const node = mayBreak ? this.#context.pick(this.#nodes) : undefined;
    if (node === undefined) return undefined;
    const isDead = this.#context.chance(0.5);
    const blocksInbound = this.#context.chance(0.5);
    if (isDead) {
      node.crash({ losesPower: true });
      return node;
    }
    for (const other of this.#nodes) {
      if (other === node) continue;
      if (blocksInbound) this.#network.cut(other, node);
      else this.#network.cut(node, other);
    }
    return node;
  }

  /** Waits until there is one leader, commits succeed and all healthy nodes have caught up. */
  async #recover(broken: RaftSimNode | undefined): Promise<void> {
    const { queue, swarm, checker } = this.#context;
    const { electionTicks } = swarm.timing;
    const deadline = queue.now + healingElectionTimeouts * electionTicks + catchUpTicks;
    const calls = this.#clients.begin();
    const healthy = this.#nodes.filter((node) => node !== broken);
    let problem: string | undefined = "";
    while (problem !== undefined) {
      if (queue.now > deadline) throw new Violation(`liveness: ${problem}\n${this.#describe()}`);
      const goal = checker.highestCommit;
      await this.#runUntil(queue.now + electionTicks);
      problem = calls.isComplete() ? this.#findProblem(healthy, goal) : "a call has not completed";
    }
    for (const { id, process } of healthy) {
      const applied = process?.raft.appliedIndex ?? 0;
      checker.checkAcknowledged(id, applied, (call) => process?.proposals.indexOf(call));
    }
  }

  /** Describes what has not recovered. `goal` is a recent commit index, since writes continue. */
  #findProblem(healthy: readonly RaftSimNode[], goal: number): string | undefined {
    const leaders = healthy.filter(({ isLeader }) => isLeader);
    const leader = leaders[0];
    if (leader?.process === undefined || leaders.length > 1) return `${leaders.length} leaders`;
    const { raft } = leader.process;
    if (!raft.isConfigurationSettled) return "a membership change has not finished";
    if (raft.termAt(raft.commitIndex) !== raft.term)
      return "the leader has not committed in its term";
    if (!this.#membership.isAsPlanned(leader)) return "the voters are not as planned";
    for (const { id, process } of healthy) {
      const applied = process?.raft.appliedIndex ?? 0;
      if (applied < goal) return `${id} applied ${applied} of ${goal}`;
    }
    return undefined;
  }

  /** Formats one line per node for a failure report. */
  #describe(): string {
    const lines = this.#nodes.map(({ id, process }) => {
      if (process === undefined) return `  ${id} is down`;
      const { role, term, leader, commitIndex, lastIndex, configuration } = process.raft;
      const { voters, votersOutgoing, learners } = configuration;
      return (
        `  ${id} ${role} term ${term} leader ${leader ?? "-"} commit ${commitIndex} of ${lastIndex} ` +
        `voters ${voters.join(",")} outgoing ${votersOutgoing.join(",")} learners ${learners.join(",")}`
      );
    });
    return lines.join("\n");
  }
}

function createBootstrapBatch(voters: readonly NodeId[]): SaveBatch {
  const data = encodeConfiguration(simpleConfiguration({ voters, learners: [] }));
  const entry: Entry = { index: 1, term: 1, kind: "configuration", data };
  return { hardState: { term: 1, vote: undefined, commitIndex: 1 }, entries: [entry] };
}
