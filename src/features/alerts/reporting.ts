// Decides whether the silence of a node's report says anything about a problem.

import { elapsedMs, type NodeId } from "../../lib/index.ts";
import { memberStatus } from "../../model/state/index.ts";
import type { OpenAlert } from "./alert.ts";
import type { AlertContext } from "./context.ts";

/** The time that a restarted daemon needs to find a problem again. */
const recheckMs = 60_000;

export function isReporting({ observations }: AlertContext, id: NodeId): boolean {
  return memberStatus(observations, id) === "alive" && observations.reports.has(id);
}

/** Whether a node reports, and would have found the problem again if it has been away. */
export function hasRechecked(context: AlertContext, id: NodeId, alert: OpenAlert): boolean {
  return isReporting(context, id) && !hasJustChanged(context, id, alert);
}

/** Whether no node is just leaving or returning, which makes the scheduler wait. */
export function isViewSettled(context: AlertContext, alert: OpenAlert): boolean {
  const { state, log } = context;
  return log.hasQuorum && state.nodes.keys().every((id) => !hasJustChanged(context, id, alert));
}

/** Whether a node's membership status has changed recently, and after the problem was seen. */
function hasJustChanged(context: AlertContext, id: NodeId, { recordedAtMs }: OpenAlert): boolean {
  const sinceMs = context.observations.members.get(id)?.sinceMs ?? context.startedAtMs;
  return sinceMs > recordedAtMs && elapsedMs(sinceMs, context.nowMs) < recheckMs;
}
