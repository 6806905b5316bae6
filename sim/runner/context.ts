import type { Random } from "../../src/lib/index.ts";
import type { EventQueue } from "../event-queue.ts";
import type { Links } from "../links.ts";
import type { Checker } from "./checker.ts";
import type { Swarm } from "./swarm.ts";

/** The state shared by all parts of one Raft runner simulation. */
export type RunnerContext = {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly links: Links;
  readonly swarm: Swarm;
  readonly checker: Checker;
  readonly note: (text: () => string) => void;
  /** Fails the run with an invariant violation. */
  violated(text: string): void;
  /** Marks that promises must settle before time advances. */
  stir(): void;
};
