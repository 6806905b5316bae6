// Swarm testing for the Raft runner: each seed draws its own settings and mix of faults.

import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { FeedLimits } from "../../src/raft/followers/feed-server.ts";
import {
  minElectionTimeoutMs,
  type RaftTiming,
  type SnapshotPolicy,
} from "../../src/raft/index.ts";
import type { Disorder } from "../cluster-network.ts";
import type { NetworkConditions } from "../gossip/network.ts";

/** The faults and leader requests from which each run draws a subset. */
export const runnerFaults = [
  "crash",
  "power_loss",
  "stop",
  "mass_restart",
  "pause",
  "cut",
  "one_way_cut",
  "partition",
  "slow_disk",
  "change_members",
  "transfer",
] as const;

const membershipFaults = ["change_members", "change_members", "partition", "crash"] as const;

export type RunnerFault = (typeof runnerFaults)[number];

/** The faults and settings of one run. */
export type RunnerSwarmConfig = {
  readonly nodes: number;
  readonly voters: number;
  /** Probability that a non-voter is a learner instead of a log follower. */
  readonly learnerRate: number;
  readonly timing: RaftTiming;
  readonly snapshots: SnapshotPolicy;
  /** Size of every snapshot. */
  readonly snapshotBytes: number;
  readonly feedLimits: FeedLimits | undefined;
  readonly proposalTimeoutMs: number | undefined;
  readonly store: "memory" | "file";
  readonly segmentBytes: number;
  readonly maxWriteMs: number;
  readonly slowWriteMs: number;
  /** Whether one host's disk is always slow. */
  readonly hasSlowDisk: boolean;
  readonly conditions: NetworkConditions;
  readonly disorder: Disorder;
  /** Whether messages pass through the wire codec. */
  readonly hasCodec: boolean;
  readonly clockSkew: number;
  readonly faults: readonly RunnerFault[];
  readonly gapMs: number;
  readonly faultsMs: number;
  readonly maxDownMs: number;
  readonly maxPauseMs: number;
  readonly maxCutMs: number;
  readonly maxSlowMs: number;
  /** Probability that a fault targets the leader. */
  readonly leaderTargetRate: number;
  readonly clients: number;
  readonly keys: number;
  readonly maxThinkMs: number;
  readonly retryMs: number;
  readonly callTimeoutMs: number;
  /** Fraction of abandoned attempts whose signal is aborted. */
  readonly abortRate: number;
  /** Mean interval between fire-and-forget writes. */
  readonly noiseGapMs: number | undefined;
};

/** A snapshot size that needs more than one chunk. */
const multiChunkBytes = 700 * 2 ** 10;

export function drawRunnerSwarm(random: Random): RunnerSwarmConfig {
  const pick = <Value>(values: readonly [Value, ...Value[]]) =>
    values[randomBelow(random, values.length)] ?? values[0];
  const chance = (rate: number) => random.next() < rate;
  const fault = (share: number, rate: number) => (chance(share) ? rate : 0);
  /** Focuses on promoting log followers while almost no entries are retained. */
  const isMembershipRun = chance(0.12);
  const nodes = isMembershipRun ? pick([5, 6]) : pick([3, 3, 3, 3, 4, 4, 5, 5, 6]);
  const [heartbeatTicks, electionTicks] = pick([
    [1, 5],
    [1, 8],
    [2, 8],
    [5, 12],
  ]);
  const timing: RaftTiming = { tickMs: pick([20, 50]), heartbeatTicks, electionTicks };
  const electionMs = minElectionTimeoutMs(timing);
  const isLarge = chance(0.08);
  const drawn = isMembershipRun ? membershipFaults : runnerFaults.filter(() => chance(0.5));
  return {
    nodes,
    voters: Math.min(nodes, pick([1, 3, 3, 3, 5])),
    learnerRate: pick([0, 0.5, 1]),
    timing,
    snapshots: {
      everyEntries: isLarge ? 25 : pick([4, isMembershipRun ? 6 : 10, 25]),
      everyBytes: chance(0.2) ? 400 : 2 ** 20,
      retainedEntries: isMembershipRun ? 0 : pick([0, 2, 8]),
      maxDeferredCompactions: pick([0, 0, 8]),
    },
    snapshotBytes: isLarge ? multiChunkBytes : 16 * 2 ** 10,
    feedLimits: chance(0.3) ? { member: 1, relay: 1 } : undefined,
    proposalTimeoutMs: pick([undefined, 3 * electionMs, 6 * electionMs]),
    store: chance(0.25) ? "file" : "memory",
    segmentBytes: pick([1_024, 4_096, 16_384]),
    maxWriteMs: pick([2, 6, Math.round(electionMs / 8)]),
    slowWriteMs: Math.round(electionMs * pick([0.5, 1.5])),
    hasSlowDisk: chance(0.3),
    conditions: {
      lossRate: fault(0.6, pick([0.02, 0.1])),
      duplicateRate: 0,
      maxDelayMs: pick([2, 8, Math.round(electionMs / 8)]),
      hasGate: false,
    },
    disorder: {
      duplicateRate: fault(0.5, 0.05),
      lateRate: fault(0.5, 0.05),
      maxLateMs: Math.round(electionMs * pick([0.5, 4])),
    },
    hasCodec: chance(0.1),
    clockSkew: pick([0, 0.02, 0.2]),
    faults: drawn,
    gapMs: electionMs * pick([0.7, isMembershipRun ? 1 : 2, isMembershipRun ? 1 : 5]),
    faultsMs: electionMs * pick([10, 20]),
    maxDownMs: electionMs * pick([0.5, 3, 10]),
    maxPauseMs: electionMs * pick([1, 4]),
    maxCutMs: electionMs * pick([2, 8]),
    maxSlowMs: electionMs * pick([2, 8]),
    leaderTargetRate: pick([0.2, 0.7]),
    clients: pick([1, 2, 3]),
    keys: pick([1, 2, 3]),
    maxThinkMs: electionMs * pick([0.2, 1]),
    retryMs: electionMs * pick([0.3, 1, 3]),
    callTimeoutMs: electionMs * pick([5, 15]),
    abortRate: pick([0, 0.5, 1]),
    noiseGapMs: pick([undefined, electionMs / 2, electionMs / 5]),
  };
}
