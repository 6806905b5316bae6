import { type NodeReport, type Observations, sameValue } from "../model/state/index.ts";

/** What makes most reports, and decides nothing here. All else may, also what is added later. */
const unread = [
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

/** A report as far as the planner may read it. */
export type PlannedReport = Omit<NodeReport, (typeof unread)[number]>;

const blanks = Object.fromEntries(unread.map((key) => [key, undefined]));

/** Whether the planner would make the same of both. */
export function areReportsAlike(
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
