import { type NodeId, type Random, randomBelow } from "../../src/lib/index.ts";
import { EventQueue } from "../event-queue.ts";
import { RaftChecker } from "./checker.ts";
import type { PlantedRaftBug } from "./planted-bugs.ts";
import type { RaftSwarmConfig } from "./swarm.ts";
import { Trace } from "./trace.ts";

export type RaftSimContextOptions = {
  readonly random: Random;
  readonly swarm: RaftSwarmConfig;
  readonly bug: PlantedRaftBug | undefined;
  readonly print: ((line: string) => void) | undefined;
};

/** The state shared by all parts of one Raft simulation run. */
export class RaftSimContext {
  readonly random: Random;
  readonly swarm: RaftSwarmConfig;
  readonly bug: PlantedRaftBug | undefined;
  readonly queue = new EventQueue();
  readonly checker = new RaftChecker();
  readonly trace: Trace;
  /** True until the faults are healed. */
  isFaulty = true;
  /** Whether resolved promises must run before virtual time advances. */
  isSettling = false;
  failure: { readonly error: unknown } | undefined;
  steps = 0;

  constructor({ random, swarm, bug, print }: RaftSimContextOptions) {
    this.random = random;
    this.swarm = swarm;
    this.bug = bug;
    this.trace = new Trace({ now: () => this.queue.now, ...(print && { print }) });
  }

  chance(rate: number): boolean {
    return rate > 0 && this.random.next() < rate;
  }

  below(count: number): number {
    return randomBelow(this.random, count);
  }

  pick<Item>(items: readonly Item[]): Item | undefined {
    return items[this.below(items.length)];
  }

  /** Fails the run if background work rejects. */
  watch(work: Promise<unknown>): void {
    this.isSettling = true;
    work.catch((error: unknown) => {
      this.failure ??= { error };
    });
  }
}

/** A node's id and its index in the link tables. */
export type Address = { readonly id: NodeId; readonly number: number };
