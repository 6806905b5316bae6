// Decides which changes to a node's report are gossiped immediately, and which can wait.

import {
  type ClusterState,
  fullDiskPercent,
  isServing,
  type NodeReport,
  sameValue,
  type TaskStatus,
} from "../../model/state/index.ts";
import { hasUnacknowledgedTasks } from "../../proxy/controller/awaited-tasks.ts";

/**
 * Usage changes constantly and every receiver decodes the whole report, so its delay grows with the
 * task count.
 */
const usageDelay = { perTaskMs: 250, maxMs: 60_000 };

/** Whether another node acts on, or waits for, a change since the last report. */
export function isUrgent(state: ClusterState, report: NodeReport, last: NodeReport): boolean {
  return (
    hasSignificantChange(report.tasks, last.tasks) ||
    !sameValue(report.pending, last.pending) ||
    !sameValue(report.awaited, last.awaited) ||
    !sameValue(report.images, last.images) ||
    !sameValue(report.volumes, last.volumes) ||
    report.isDialOutOnly !== last.isDialOutOnly ||
    report.isUpgrading !== last.isUpgrading ||
    report.proxyPid !== last.proxyPid ||
    report.isEngineSilent !== last.isEngineSilent ||
    !hasSameAlerts(report, last) ||
    !sameValue(report.portProblems, last.portProblems) ||
    !sameValue(report.portAddresses, last.portAddresses) ||
    isDrainWaiting(state, last) ||
    hasUnacknowledgedTasks(state, last.routesIndex)
  );
}

type AlertFields = Pick<NodeReport, "warnings" | "usage">;

/** Whether both reports would raise the same alerts. */
export function hasSameAlerts(report: AlertFields, last: AlertFields): boolean {
  return (
    sameValue(report.warnings ?? [], last.warnings ?? []) &&
    fullDiskPercent(report) === fullDiskPercent(last)
  );
}

/**
 * Whether a change affects placement or routing. Start progress does not, but a task's
 * disappearance always does.
 */
function hasSignificantChange(tasks: readonly TaskStatus[], last: readonly TaskStatus[]): boolean {
  const ids = new Set(tasks.map(({ taskId }) => taskId));
  return (
    last.some(({ taskId }) => !ids.has(taskId)) ||
    !sameValue(selectStarted(tasks), selectStarted(last))
  );
}

/**
 * Includes starting tasks that have a network: a pod's first container gets no DNS answers until
 * its address is known.
 */
function selectStarted(tasks: readonly TaskStatus[]): readonly TaskStatus[] {
  return tasks.filter(
    ({ phase, network }) =>
      network !== undefined || (phase !== "preparing" && phase !== "starting"),
  );
}

/**
 * Whether the first replica of a service scaled to zero has become ready. Requests are held for it.
 */
export function hasScaledFromZero(
  state: ClusterState,
  tasks: readonly TaskStatus[],
  last: readonly TaskStatus[],
): boolean {
  return tasks.filter(isServing).some(({ taskId }) => {
    const task = state.tasks.get(taskId);
    const service = task && state.services.get(task.service);
    if (service?.spec.autoscale?.min !== 0 || service.scaling?.replicas !== 1) return false;
    return !last.some((each) => each.taskId === taskId && isServing(each));
  });
}

/** Whether a non-urgent report is worth sending, `ageMs` after the last. */
export function isDue(report: NodeReport, last: NodeReport, ageMs: number): boolean {
  const waitMs = Math.min(usageDelay.maxMs, report.tasks.length * usageDelay.perTaskMs);
  const mayWait = last.usage !== undefined && ageMs < waitMs;
  return !sameValue(mayWait ? { ...report, usage: last.usage } : report, last);
}

export function hasProgressed(report: NodeReport, last: NodeReport): boolean {
  return (
    report.eventsHead !== last.eventsHead ||
    !sameValue(report.tasks, last.tasks) ||
    !sameValue(report.onsets, last.onsets)
  );
}

/** Whether a task's stop waits for this node's proxy to confirm that it has no route to it. */
function isDrainWaiting(state: ClusterState, last: NodeReport): boolean {
  for (const { stoppedAtIndex } of state.tasks.values()) {
    if (stoppedAtIndex !== undefined && stoppedAtIndex > last.routesIndex) return true;
  }
  return false;
}
