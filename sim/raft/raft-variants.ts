// Modified Raft cores that some planted bugs need.

import { type NodeId, type Random, randomBelow } from "../../src/lib/index.ts";
import type { TargetConfiguration } from "../../src/raft/configuration.ts";
import type { Message } from "../../src/raft/message.ts";
import { Raft, type RaftOptions } from "../../src/raft/raft.ts";
import type { RaftSafetyRules } from "../../src/raft/safety-rules.ts";

/** Treats messages from an older term as current. */
export class TermIgnoringRaft extends Raft {
  readonly #kinds: readonly Message["kind"][];

  constructor(options: RaftOptions, kinds: readonly Message["kind"][]) {
    super(options);
    this.#kinds = kinds;
  }

  override step(from: NodeId, message: Message): void {
    const isStale = message.term < this.term && this.#kinds.includes(message.kind);
    super.step(from, isStale ? { ...message, term: this.term } : message);
  }
}

/**
 * Changes one voter at a time, without joint consensus (dissertation §4.1). That is safe only if a
 * leader first commits an entry in its own term. This variant proposes a change as soon as it is
 * elected.
 */
export class SingleChangeRaft extends Raft {
  readonly #random: Random;
  readonly #known = new Set<NodeId>();
  #changedIn = 0;

  constructor(options: RaftOptions) {
    super(options);
    this.#random = options.random;
  }

  override step(from: NodeId, message: Message): void {
    this.#known.add(from);
    super.step(from, message);
    if (this.role !== "leader" || this.term === this.#changedIn) return;
    const known = [...this.#known].filter((node) => !this.configuration.voters.includes(node));
    const { voters } = this.configuration;
    const isGrowing = voters.length < 4 || this.#random.next() < 0.5;
    const pick = (nodes: readonly NodeId[]) => nodes[randomBelow(this.#random, nodes.length)];
    const changed = isGrowing ? pick(known) : pick(voters);
    const { kind } = this.proposeConfiguration({
      voters: isGrowing
        ? [...voters, ...(changed === undefined ? [] : [changed])]
        : voters.filter((node) => node !== changed),
      learners: [],
    });
    if (kind === "appended") this.#changedIn = this.term;
  }

  override proposeConfiguration(target: TargetConfiguration) {
    const { voters } = this.configuration;
    const added = target.voters.find((node) => !voters.includes(node));
    const removed = voters.find((node) => !target.voters.includes(node));
    const next =
      added === undefined ? voters.filter((node) => node !== removed) : [...voters, added];
    const learners = target.learners.filter((node) => !next.includes(node));
    return super.proposeConfiguration({ voters: next, learners });
  }
}

/** Only the incoming voters count, as soon as their entry is appended. */
export const singleChangeRules: Partial<RaftSafetyRules> = { quorumSets: ({ voters }) => [voters] };

/**
 * Backtracks to the start of the log after a rejection. This is safe, but it produces appends that
 * end before a follower's conflicting tail. With exact hints, the first accepted append would
 * truncate that tail.
 */
export class FullBacktrackRaft extends Raft {
  override step(from: NodeId, message: Message): void {
    const isRejected = message.kind === "append_rejected";
    super.step(from, isRejected ? { ...message, hint: { index: 0, term: 0 } } : message);
  }
}
