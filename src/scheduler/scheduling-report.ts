// The part of a node report that affects scheduling, so that other changes trigger no pass.

import { diffMaps } from "../lib/persistent-map.ts";
import { type NodeReport, type Observations, sameValue } from "../model/state/index.ts";

/** Fields that change often and never affect a plan. Any other field may, including future ones. */
const ignoredFields = [
  "usage",
  "eventsHead",
  "logIndex",
  "digest",
  "feeder",
  "warnings",
  "portProblems",
  "sshPorts",
  "pending",
  "onsets",
] as const satisfies readonly (keyof NodeReport)[];

/** The fields of a report that the scheduler may read. */
export type SchedulingReport = Omit<NodeReport, (typeof ignoredFields)[number]>;

const blanks = Object.fromEntries(ignoredFields.map((key) => [key, undefined]));

/** Whether both sets of reports lead to the same plan. */
export function areReportsEquivalent(
  left: Observations["reports"],
  right: Observations["reports"],
): boolean {
  return diffMaps(left, right).every(({ before, after }) =>
    sameValue({ ...before, ...blanks }, { ...after, ...blanks }),
  );
}

/** The fields of a report that describe the node itself, and rarely change. */
export type NodeTraits = Readonly<ReturnType<typeof traitsOf>>;

export function traitsOf(report: NodeReport) {
  const { runtime, platform, capacity, equipment, portAddresses, isEngineSilent, isUpgrading } =
    report;
  return {
    runtime,
    platform,
    capacity,
    equipment,
    portAddresses,
    isEngineSilent,
    isUpgrading,
    cannotWrite: report.cannotWrite,
    lacksPodFilter: report.lacksPodFilter,
    lacksMemoryLimits: report.lacksMemoryLimits,
  };
}
