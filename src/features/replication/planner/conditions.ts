// The conditions that have to last for a time before the planner acts on them.

import { backoffMs, type NodeId } from "../../../lib/index.ts";
import { fenceNoticeMs } from "../../../model/spec/index.ts";
import { availabilityOf, memberStatus } from "../../../model/state/index.ts";
import { isDownStatus } from "../../../model/state/observations.ts";
import {
  daemonRestartMs,
  expectedReturnMs,
} from "../../../model/state/replication/failover-rules.ts";
import type {
  OperationRequest,
  VolumeGroup,
} from "../../../model/state/replication/volume-group.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import type { PlanInput } from "./plan-input.ts";

/** A retry of a conversion or a move may stop the tasks again. */
const retries = { initialMs: 10_000, maxMs: 1_800_000 };
const urgentRetries = { initialMs: 1_000, maxMs: 30_000 };

export function isDown({ observations, hasLasted }: PlanInput, node: NodeId): boolean {
  const status = memberStatus(observations, node);
  if (!isDownStatus(status)) return false;
  const mayBeRestarting = availabilityOf(observations.members.get(node)) === "ended";
  return hasLasted(`${node} is down`, mayBeRestarting ? daemonRestartMs : fenceNoticeMs);
}

/** Whether a primary has been down for too long to wait for the writes that only it has. */
export function isOverdue(input: PlanInput, node: NodeId): boolean {
  if (!isDown(input, node)) return false;
  return input.hasLasted(`${node} is down`, expectedReturnMs(input, node));
}

/** False during the backoff after a failed operation of this kind. */
export function mayRetry(
  { state, hasLasted }: PlanInput,
  { outcome, primary }: VolumeGroup,
  kind: OperationRequest["kind"],
): boolean {
  if (outcome?.error === undefined) return true;
  const failed = outcome.request.kind;
  // Otherwise a conversion and a drain's move that both fail would take turns without a pause.
  const followsDrain = kind === "convert" && failed === "move" && outcome.isAutomatic;
  if (failed !== kind && !followsDrain) return true;
  const isUrgent = kind === "failover" || isShuttingDown(state.nodes.get(primary));
  const delayMs = backoffMs(outcome.failures - 1, isUrgent ? urgentRetries : retries);
  return hasLasted(`operation ${outcome.id} has failed`, delayMs);
}
