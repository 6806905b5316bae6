// Swarm testing for gossip: each seed draws its own cluster size, timing and mix of faults.

import { type GossipTiming, gossipTimings } from "../../src/gossip/index.ts";
import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { NetworkConditions } from "./network.ts";

/** The faults and events from which each run draws a subset. */
export const gossipFaults = [
  "crash",
  "power_loss",
  "mass_restart",
  "pause",
  "cut",
  "one_way_cut",
  "partition",
  "wall_clock_jump",
  "join",
  "leave",
  "remove",
  "readmit",
  "lose_disk",
  "publish",
  "two_cuts",
  "forge",
] as const;

export type GossipFault = (typeof gossipFaults)[number];

/**
 * - `benign`: nodes start and stop and wall clocks jump, but the network is healthy, pauses are short
 *   and membership changes arrive promptly. A running node must never be marked failed, and every
 *   exit must be detected in time.
 * - `one_link`: one link may be cut at a time, or two with a common node. Others can still reach
 *   that node, so no running node may even be suspected.
 * - `chaos`: any fault.
 */
export type FaultProfile = "benign" | "one_link" | "chaos";

/** The faults and protocol settings of one run. */
export type GossipSwarmConfig = {
  readonly profile: FaultProfile;
  readonly nodes: number;
  readonly timing: GossipTiming;
  readonly conditions: NetworkConditions;
  readonly faults: readonly GossipFault[];
  /** Mean interval between faults. */
  readonly gapMs: number;
  readonly faultsMs: number;
  readonly maxDownMs: number;
  readonly maxPauseMs: number;
  readonly maxCutMs: number;
  /** Maximum delay before a node applies a membership change. */
  readonly maxLagMs: number;
  /** Probability that a crashed node never restarts. */
  readonly permanentCrashRate: number;
  /** Maximum relative drift of a node's clock. */
  readonly clockSkew: number;
};

const benignFaults: readonly GossipFault[] = [
  "crash",
  "mass_restart",
  "pause",
  "wall_clock_jump",
  "join",
  "leave",
  "remove",
  "readmit",
  "publish",
  "forge",
];

export function drawGossipSwarm(random: Random): GossipSwarmConfig {
  const pick = <Value>(values: readonly [Value, ...Value[]]) =>
    values[randomBelow(random, values.length)] ?? values[0];
  const chance = (rate: number) => random.next() < rate;
  /** Many runs disable a fault entirely, so that it does not mask the others. */
  const fault = (share: number, rate: number) => (chance(share) ? rate : 0);

  const profile = pick<FaultProfile>(["benign", "one_link", "chaos", "chaos", "chaos"]);
  const isChaos = profile === "chaos";
  const possible: readonly GossipFault[] = isChaos
    ? gossipFaults
    : profile === "one_link"
      ? ["cut", "two_cuts", "wall_clock_jump", "publish", "forge"]
      : benignFaults;
  const drawn = possible.filter(() => chance(0.6));
  const timing = drawTiming(random, profile);
  return {
    profile,
    nodes: drawNodes(random),
    timing,
    conditions: {
      lossRate: isChaos ? fault(0.6, random.next() * 0.2) : 0,
      duplicateRate: fault(0.5, random.next() * 0.2),
      maxDelayMs: pick([5, 20, 100]),
      hasGate: chance(0.5),
    },
    faults: drawn.length > 0 ? drawn : possible.slice(0, 1),
    gapMs: pick([300, 1_000, 3_000]),
    faultsMs: pick([8_000, 15_000, 25_000]),
    maxDownMs: pick([500, 5_000, 20_000]),
    maxPauseMs: isChaos ? pick([1_000, 5_000, 20_000]) : toleratedPauseMs(timing),
    maxCutMs: pick([2_000, 10_000, 25_000]),
    // A node that lags this much ignores new members and cannot refute their suspicions.
    maxLagMs: isChaos ? pick([50, 1_000, 8_000]) : pick([50, 1_000]),
    permanentCrashRate: pick([0, 0.3]),
    clockSkew: pick([0, 0.02, 0.05]),
  };
}

/** Returns the longest pause that still leaves time to refute the resulting suspicion. */
function toleratedPauseMs(timing: GossipTiming): number {
  const refutationMs = timing.pingIntervalMs + timing.pingTimeoutMs;
  return timing.silenceMs + timing.suspicionMinMs - refutationMs;
}

function drawNodes(random: Random): number {
  const between = (min: number, max: number) => min + randomBelow(random, max - min + 1);
  const at = random.next();
  if (at < 0.75) return between(3, 7);
  if (at < 0.96) return between(8, 20);
  if (at < 0.998) return between(21, 50);
  return between(100, 200);
}

/** Draws a preset, possibly with more frequent anti-entropy. */
function drawTiming(random: Random, profile: FaultProfile): GossipTiming {
  const pick = <Value>(values: readonly [Value, ...Value[]]) =>
    values[randomBelow(random, values.length)] ?? values[0];
  const preset = pick<GossipTiming>([gossipTimings.lan, gossipTimings.local]);
  // Without message loss, convergence does not depend on periodic syncs.
  if (profile !== "chaos") return preset;
  return { ...preset, syncIntervalMs: pick([3_000, 5_000, 10_000]) };
}
