// Swarm testing: each seed draws its own cluster size, timing, and subset of faults and user
// actions.

import { gossipTimings } from "../../src/gossip/index.ts";
import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { RaftTiming } from "../../src/raft/index.ts";
import type { NetworkConditions } from "../gossip/network.ts";
import type { ClusterTiming } from "./context.ts";

/** The faults that can be injected. */
export const faults = [
  "crash",
  "power_loss",
  "mass_restart",
  "pause",
  "cut",
  "one_way_cut",
  "partition",
  "wall_clock_jump",
  "loss",
  "engine_unreachable",
  "engine_restart",
  "engine_errors",
  "slow_engine",
  "slow_disk",
  "slow_proxy",
  "container_dies",
  "container_vanishes",
  "container_unhealthy",
] as const;

/** The actions of simulated users. */
export const userActions = [
  "up",
  "update",
  "bad_update",
  "scale",
  "rollback",
  "rm",
  "drain",
  "resume",
  "trigger",
  "suspend",
  "redeploy",
] as const;

export type Fault = (typeof faults)[number];
export type UserAction = (typeof userActions)[number];

/** The configuration of one run. */
export type ClusterSwarmConfig = {
  readonly nodes: number;
  readonly services: number;
  readonly hasJobs: boolean;
  /** Whether some services are fenced. Their bugs need longer faults to appear. */
  readonly hasFences: boolean;
  readonly hasPriorities: boolean;
  readonly timing: ClusterTiming;
  readonly conditions: NetworkConditions;
  readonly faults: readonly Fault[];
  readonly actions: readonly UserAction[];
  /** The mean time between faults, and between user actions. */
  readonly faultGapMs: number;
  readonly actionGapMs: number;
  readonly faultsMs: number;
  readonly maxDownMs: number;
  readonly maxPauseMs: number;
  readonly maxCutMs: number;
  readonly maxDegradedMs: number;
  /** The probability that one host stays down at the end. */
  readonly goneRate: number;
  /** The probability that one engine stays down, if no host does. */
  readonly engineGoneRate: number;
  readonly clockSkew: number;
  /** The maximum initial error of each wall clock. */
  readonly wallErrorMs: number;
  readonly busyRate: number;
  /** The capacity of each node. */
  readonly cpuMillis: number;
};

/** The faults that fencing protects against. */
const fencingFaults: ReadonlySet<Fault> = new Set(["cut", "crash"]);

/** The preset timeouts with fewer ticks and pings, which are expensive to simulate. */
const raftTiming: RaftTiming = { tickMs: 250, heartbeatTicks: 1, electionTicks: 5 };
const gossipTiming = { ...gossipTimings.lan, pingIntervalMs: 1_000, silenceMs: 2_000 };

export function drawClusterSwarm(random: Random): ClusterSwarmConfig {
  const pick = <Value>(values: readonly [Value, ...Value[]]) =>
    values[randomBelow(random, values.length)] ?? values[0];
  const chance = (rate: number) => random.next() < rate;
  const scope = drawFaultScope(random);
  const possible = faults.filter((fault) => scope === "all" || fault.startsWith("container_"));
  const hasFences = chance(0.2);
  const hasPriorities = chance(0.25);
  const drawnActions = userActions.filter(
    (action) => chance(0.6) || (scope !== "all" && action.endsWith("update")),
  );
  return {
    nodes: drawNodes(random),
    services: 1 + randomBelow(random, 3),
    hasJobs: chance(0.5),
    hasFences,
    hasPriorities,
    timing: {
      raft: raftTiming,
      gossip: { ...gossipTiming, syncIntervalMs: pick([5_000, 10_000, 30_000]) },
      snapshots: {
        everyEntries: pick([25, 1_000]),
        everyBytes: 2 ** 20,
        retainedEntries: pick([5, 50]),
      },
    },
    conditions: {
      lossRate: 0,
      duplicateRate: chance(0.3) ? 0.1 : 0,
      maxDelayMs: pick([2, 10, 60]),
      hasGate: true,
    },
    faults:
      scope === "none"
        ? []
        : possible.filter((fault) => chance(0.4) || (hasFences && fencingFaults.has(fault))),
    actions: drawnActions.length === 0 ? ["up", "update", "scale"] : drawnActions,
    faultGapMs: hasFences ? pick([4_000, 8_000]) : pick([700, 2_000, 8_000]),
    actionGapMs: pick([1_000, 3_000, 8_000]),
    faultsMs: hasFences ? pick([80_000, 110_000]) : pick([15_000, 25_000, 45_000]),
    maxDownMs: hasFences ? pick([20_000, 60_000]) : pick([1_000, 8_000, 20_000]),
    maxPauseMs: hasFences ? pick([8_000, 80_000]) : pick([1_000, 8_000]),
    maxCutMs: hasFences ? pick([80_000, 120_000]) : pick([2_000, 10_000, 20_000]),
    maxDegradedMs: pick([1_000, 5_000, 15_000]),
    goneRate: pick([0, 0, 0.7]),
    engineGoneRate: pick([0, 0, 0, 0.5]),
    clockSkew: pick([0, 0.01]),
    wallErrorMs: pick([0, 500, 30_000]),
    busyRate: pick([0, 0.3]),
    cpuMillis: pick(hasPriorities ? [1_000, 1_000, 2_000] : [1_000, 2_000, 4_000]),
  };
}

/** Node faults exempt many checks, so some runs have none. Those check updates most strictly. */
function drawFaultScope(random: Random): "none" | "containers" | "all" {
  const roll = random.next();
  if (roll < 0.15) return "none";
  return roll < 0.3 ? "containers" : "all";
}

function drawNodes(random: Random): number {
  const between = (min: number, max: number) => min + randomBelow(random, max - min + 1);
  const roll = random.next();
  if (roll < 0.55) return 3;
  if (roll < 0.97) return between(4, 7);
  return between(8, 15);
}
