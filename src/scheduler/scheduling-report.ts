// The part of a node report that affects scheduling, so that other changes trigger no pass.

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
  if (left.size !== right.size) return false;
  for (const [node, report] of left) {
    const other = right.get(node);
    if (other === report) continue;
    if (!sameValue({ ...report, ...blanks }, { ...other, ...blanks })) return false;
  }
  return true;
}
