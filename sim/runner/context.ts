import type { Random } from "../../src/lib/index.ts";
import type { SimClusterNetwork } from "../cluster-network.ts";
import type { EventQueue } from "../event-queue.ts";
import type { RunnerChecker } from "./checker.ts";
import type { RunnerSwarmConfig } from "./swarm.ts";

/** The state shared by all parts of one Raft runner simulation. */
export type RunnerContext = {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly links: SimClusterNetwork;
  readonly swarm: RunnerSwarmConfig;
  readonly checker: RunnerChecker;
  readonly trace: (text: () => string) => void;
  /** Fails the run with an invariant violation. */
  reportViolation(text: string): void;
  /** Marks that promises must settle before time advances. */
  markPendingWork(): void;
};
