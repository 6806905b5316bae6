// Proposes membership changes in the Raft simulation.

import type { NodeId } from "../../src/lib/index.ts";
import type { TargetConfiguration } from "../../src/raft/configuration.ts";
import { planVoters, type VoterCandidate } from "../../src/raft/plan-voters.ts";
import type { RaftSimContext } from "./context.ts";
import type { RaftSimNetwork } from "./network.ts";
import type { RaftSimNode } from "./node.ts";

/** Maximum lag at which a learner can be promoted. */
const maxLagEntries = 5;
/** Election timeouts after which a dead voter is replaced. */
const failedElectionTimeouts = 8;

/** Changes the membership either at random or with the production `planVoters`. */
export class MembershipDriver {
  readonly #context: RaftSimContext;
  readonly #network: RaftSimNetwork;
  readonly #nodes: readonly RaftSimNode[];
  /** Draining nodes, which should not vote. */
  readonly #ineligible = new Set<NodeId>();
  readonly #zones: readonly string[];

  constructor(context: RaftSimContext, network: RaftSimNetwork, nodes: readonly RaftSimNode[]) {
    this.#context = context;
    this.#network = network;
    this.#nodes = nodes;
    this.#zones = nodes.map(() => `zone ${context.below(3)}`);
    if (context.swarm.membership !== "fixed") this.#repeat();
  }

  /** Whether the voters match the plan, given accurate health information. */
  isAsPlanned(leader: RaftSimNode): boolean {
    if (this.#context.swarm.membership !== "planned" || leader.process === undefined) return true;
    return this.#plan(leader, { isUpToDate: true }) === undefined;
  }

  #repeat(): void {
    const { configurationRate, membership } = this.#context.swarm;
    const { isFaulty } = this.#context;
    const mean = membership === "planned" && !isFaulty ? 10 : 1 / configurationRate;
    const delay = -Math.log(1 - this.#context.random.next()) * mean;
    this.#context.queue.after(delay, () => {
      if (membership === "planned") this.#reconcile();
      else if (this.#context.isFaulty) this.#changeRandomly();
      this.#repeat();
    });
  }

  #reconcile(): void {
    const { isFaulty } = this.#context;
    const drained = this.#context.pick(this.#nodes);
    if (isFaulty && drained !== undefined && this.#context.chance(0.1)) {
      if (!this.#ineligible.delete(drained.id)) this.#ineligible.add(drained.id);
    }
    if (!isFaulty) this.#ineligible.clear();
    for (const leader of this.#nodes.filter(({ isLeader }) => isLeader)) {
      this.#propose(leader, this.#plan(leader, { isUpToDate: !isFaulty }));
    }
  }

  #changeRandomly(): void {
    const leader = this.#context.pick(this.#nodes.filter(({ isLeader }) => isLeader));
    if (leader === undefined) return;
    const shuffled = this.#nodes
      .map(({ id }) => ({ id, key: this.#context.random.next() }))
      .sort((left, right) => left.key - right.key)
      .map(({ id }) => id);
    const voterCount = 1 + this.#context.below(shuffled.length);
    const learnerCount = this.#context.below(shuffled.length - voterCount + 1);
    this.#propose(leader, {
      voters: shuffled.slice(0, voterCount),
      learners: shuffled.slice(voterCount, voterCount + learnerCount),
    });
  }

  #propose(leader: RaftSimNode, target: TargetConfiguration | undefined): void {
    const { process } = leader;
    if (process === undefined || target === undefined) return;
    const { kind } = process.raft.proposeConfiguration(target);
    this.#context.trace.line(
      () =>
        `members: ${leader.id} proposes voters ${target.voters.join(",")} ` +
        `learners ${target.learners.join(",")}: ${kind}`,
    );
    process.drain();
  }

  /** Plans from the leader's view, as the daemon does. During faults that view is partly wrong. */
  #plan(leader: RaftSimNode, { isUpToDate }: { readonly isUpToDate: boolean }) {
    const { process } = leader;
    if (process === undefined) return undefined;
    const { swarm, queue } = this.#context;
    const progress = new Map((process.raft.progress() ?? []).map((each) => [each.node, each]));
    const lastIndex = progress.get(leader.id)?.matchIndex ?? 0;
    const members = this.#nodes.map((node, position): VoterCandidate => {
      const { id } = node;
      const own = progress.get(id);
      const isCaughtUp = own !== undefined && lastIndex - own.matchIndex <= maxLagEntries;
      const isReachable = node.isUp && !this.#network.isCut(node, leader);
      const isAlive = isUpToDate || !this.#context.chance(0.1) ? isReachable : !isReachable;
      const failedAfter = failedElectionTimeouts * swarm.timing.electionTicks;
      const zone = this.#zones[position];
      return {
        nodeId: id,
        isHealthy: id === leader.id || isAlive,
        isReady: id === leader.id || (isCaughtUp && own.isActive && isAlive),
        isEligible: !this.#ineligible.has(id),
        isFailed: !node.isUp && queue.now - node.downSince > failedAfter,
        ...(zone === undefined ? {} : { zone }),
      };
    });
    const { configuration, isConfigurationSettled } = process.raft;
    if (!isConfigurationSettled) return undefined;
    return planVoters({ members, current: configuration, maxVoters: swarm.maxVoters });
  }
}
