import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { CommitAnnouncement } from "../../src/raft/raft-state.ts";
import type { RaftLimits, RaftTiming } from "../../src/raft/timing.ts";

/** Swarm testing for the Raft core: the faults and protocol settings that one seed draws. */
export type RaftSwarmConfig = {
  readonly nodes: number;
  readonly initialVoters: number;
  /** `random` proposes arbitrary configurations. `planned` uses the production `planVoters`. */
  readonly membership: "fixed" | "random" | "planned";
  readonly maxVoters: number;
  readonly store: "memory" | "file";
  readonly timing: RaftTiming;
  readonly limits: RaftLimits;
  readonly announcement: CommitAnnouncement;
  /** Entries between snapshots, and entries retained before a snapshot. */
  readonly snapshots: { readonly everyEntries: number; readonly retainedEntries: number };
  readonly segmentBytes: number;
  readonly dropRate: number;
  readonly duplicateRate: number;
  readonly maxDelay: number;
  /** Probability that a message is delayed far beyond the usual. */
  readonly stragglerRate: number;
  /** Whether messages of one link may overtake each other. */
  readonly reorders: boolean;
  readonly maxDiskDelay: number;
  /** Latency multiplier for the disk of one node. */
  readonly slowDiskFactor: number;
  /** Cluster-wide events per tick. */
  readonly crashRate: number;
  readonly partitionRate: number;
  readonly pauseRate: number;
  readonly configurationRate: number;
  readonly transferRate: number;
  readonly maxDown: number;
  readonly maxPause: number;
  readonly maxPartition: number;
  /** Fraction of crashes that also lose unsynced data. */
  readonly powerLossRate: number;
  /** Relative clock drift. At 0.5, a tick takes between 0.5 and 1.5 time units. */
  readonly clockSkew: number;
  /** Probability that a tick is late. */
  readonly lateTickRate: number;
  /** Probability of attacking a leader right after its election or a membership change. */
  readonly leaderAttackRate: number;
  /** Fraction of those attacks that crash the leader. The others partition it. */
  readonly attackCrashRate: number;
  readonly targetsLeader: boolean;
  readonly isolatesLeader: boolean;
  readonly oneWayRate: number;
  /** Whether one node stays broken after healing. */
  readonly keepsOneBroken: boolean;
  readonly clients: number;
  /** Fire-and-forget writes per tick, sent to any node that considers itself leader. */
  readonly noiseRate: number;
  /** Probability that a client sends its call directly to a leader. */
  readonly directToLeaderRate: number;
  readonly keys: number;
  readonly maxThinkTicks: number;
  readonly retryTicks: number;
  readonly callTimeoutTicks: number;
};

/** Fraction of seeds that use the file store, which is several times slower. */
const fileStoreRate = 0.12;

export function drawRaftSwarm(random: Random): RaftSwarmConfig {
  const pick = <Value>(values: readonly [Value, ...Value[]]) =>
    values[randomBelow(random, values.length)] ?? values[0];
  const chance = (rate: number) => random.next() < rate;
  const squared = () => random.next() * random.next();
  /** Many runs disable a fault entirely, so that it does not mask the others. */
  const fault = (share: number, rate: number) => (chance(share) ? rate : 0);

  const membership = pick<RaftSwarmConfig["membership"]>(["fixed", "random", "planned"]);
  const nodes = membership === "fixed" ? pick([1, 3, 3, 3, 4, 5, 5, 7]) : pick([3, 4, 5, 5, 6, 7]);
  const initialVoters =
    membership === "fixed" ? nodes : 1 + randomBelow(random, Math.min(nodes, 5));
  const electionTicks = pick([6, 10, 10, 16]);
  const hasSnapshots = chance(0.6);
  return {
    nodes,
    initialVoters,
    membership,
    maxVoters: pick([3, 5, 7]),
    store: chance(fileStoreRate) ? "file" : "memory",
    timing: { tickMs: 1, heartbeatTicks: pick([1, 2, 2, 4]), electionTicks },
    limits: {
      messageBytes: pick([1, 80, 4_096]),
      inFlight: { messages: pick([1, 2, 16]), bytes: pick([100, 100_000]) },
      uncommittedBytes: pick([200, 4_000, 20_000]),
      applyBytes: pick([1, 10_000]),
    },
    snapshots: {
      everyEntries: hasSnapshots ? pick([1, 4, 15]) : Number.POSITIVE_INFINITY,
      retainedEntries: pick([0, 2, 10]),
    },
    segmentBytes: pick([1_024, 4_096, 16_384]),
    dropRate: fault(0.8, random.next() * 0.15),
    duplicateRate: fault(0.6, random.next() * 0.1),
    maxDelay: 1 + randomBelow(random, electionTicks),
    stragglerRate: fault(0.4, random.next() * 0.05),
    reorders: chance(0.7),
    maxDiskDelay: 1 + randomBelow(random, chance(0.6) ? electionTicks / 2 : 2 * electionTicks),
    slowDiskFactor: pick([1, 1, 4]),
    crashRate: fault(0.85, squared() * 0.04),
    partitionRate: fault(0.8, squared() * 0.04),
    pauseRate: fault(0.4, squared() * 0.03),
    configurationRate: 0.005 + random.next() * 0.05,
    transferRate: fault(0.4, random.next() * 0.02),
    maxDown: pick([4, 20, 120]),
    maxPause: pick([10, 60]),
    maxPartition: pick([30, 150]),
    powerLossRate: pick([0.2, 0.8, 1]),
    clockSkew: pick([0, 0.1, 0.5]),
    lateTickRate: pick([0.02, 0.05, 0.5]),
    leaderAttackRate: fault(0.5, pick([0.3, 0.7, 1])),
    attackCrashRate: pick([0, 0.5, 1]),
    targetsLeader: chance(0.5),
    isolatesLeader: chance(0.4),
    oneWayRate: pick([0, 0.3, 0.7]),
    keepsOneBroken: chance(0.2),
    clients: pick([2, 4, 8]),
    noiseRate: pick([0, 0.1, 0.3]),
    directToLeaderRate: pick([0.1, 0.7]),
    keys: pick([1, 2, 3]),
    maxThinkTicks: pick([3, 10, 30]),
    retryTicks: pick([4, 15, 40]),
    callTimeoutTicks: pick([60, 200]),
    announcement: pick<CommitAnnouncement>(["on_request", "on_request", "at_once"]),
  };
}
