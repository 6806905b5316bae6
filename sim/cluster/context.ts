import type { GossipTiming } from "../../src/gossip/index.ts";
import type { Random } from "../../src/lib/index.ts";
import type { FeedLimits } from "../../src/raft/followers/feed-server.ts";
import type { RaftTiming, SnapshotPolicy } from "../../src/raft/index.ts";
import type { SimClusterNetwork } from "../cluster-network.ts";
import type { EventQueue } from "../event-queue.ts";

export type ClusterTiming = {
  readonly gossip: GossipTiming;
  readonly raft: RaftTiming;
  readonly feedLimits?: FeedLimits | undefined;
  readonly snapshots: SnapshotPolicy;
};

/** The environment that all parts of a simulated cluster share. */
export type SimClusterContext = {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly links: SimClusterNetwork;
  readonly timing: ClusterTiming;
  readonly trace: (text: () => string) => void;
  /** Fails the run with an invariant violation. */
  reportViolation(text: string): void;
  /** Signals that a node has pending work, which runs before virtual time advances. */
  markPendingWork(): void;
};
