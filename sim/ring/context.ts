import type { GossipTiming } from "../../src/gossip/index.ts";
import type { Random } from "../../src/lib/index.ts";
import type { RaftTiming, SnapshotPolicy } from "../../src/raft/index.ts";
import type { EventQueue } from "../event-queue.ts";
import type { Links } from "../links.ts";

export type RingTiming = {
  readonly gossip: GossipTiming;
  readonly raft: RaftTiming;
  readonly snapshots: SnapshotPolicy;
};

/** The environment that all parts of a simulated cluster share. */
export type RingContext = {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly links: Links;
  readonly timing: RingTiming;
  readonly note: (text: () => string) => void;
  /** Fails the run with an invariant violation. */
  violated(text: string): void;
  /** Signals that a node has pending work, which runs before virtual time advances. */
  stir(): void;
};
