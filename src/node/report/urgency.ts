import {
  type ClusterState,
  fullDiskPercent,
  isServing,
  type NodeReport,
  sameValue,
  type TaskStatus,
} from "../../model/state/index.ts";
import { isAwaitedHere } from "../../proxy/controller/awaited-tasks.ts";

/** The use of a machine changes all the time, and everybody has to read all its tasks to learn it. */
const usageDelay = { perTaskMs: 250, maxMs: 60_000 };

/** Whether somebody decides by what differs from the report that was sent last, or waits for it. */
export function isUrgent(state: ClusterState, report: NodeReport, last: NodeReport): boolean {
  return (
    isDecisive(report.tasks, last.tasks) ||
    !sameValue(report.pending, last.pending) ||
    !sameValue(report.awaited, last.awaited) ||
    !sameValue(report.images, last.images) ||
    !sameValue(report.volumes, last.volumes) ||
    report.isDialOutOnly !== last.isDialOutOnly ||
    report.isUpgrading !== last.isUpgrading ||
    report.proxyPid !== last.proxyPid ||
    report.isEngineSilent !== last.isEngineSilent ||
    !warnsAlike(report, last) ||
    !sameValue(report.portProblems, last.portProblems) ||
    !sameValue(report.portAddresses, last.portAddresses) ||
    isAwaited(state, last) ||
    isAwaitedHere(state, last.routesIndex)
  );
}

type Alarms = Pick<NodeReport, "warnings" | "usage">;

/** Whether a person would be told the same of the machine. */
export function warnsAlike(report: Alarms, last: Alarms): boolean {
  return (
    sameValue(report.warnings ?? [], last.warnings ?? []) &&
    fullDiskPercent(report) === fullDiskPercent(last)
  );
}

/**
 * Whether tasks are placed, or requests sent, by what has changed. How far a start has come is not
 * decisive; that a task is gone is, however far it had come.
 */
function isDecisive(tasks: readonly TaskStatus[], last: readonly TaskStatus[]): boolean {
  const ids = new Set(tasks.map(({ taskId }) => taskId));
  return last.some(({ taskId }) => !ids.has(taskId)) || !sameValue(begun(tasks), begun(last));
}

/** The first container of a pod asks for names, and gets no answer until its address is known. */
function begun(tasks: readonly TaskStatus[]): readonly TaskStatus[] {
  return tasks.filter(
    ({ phase, network }) =>
      network !== undefined || (phase !== "preparing" && phase !== "starting"),
  );
}

/** Whether the one replica of a service that slept has begun to serve: requests are held for it. */
export function hasWoken(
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

/** Whether one that nobody waits for is worth sending, `ageMs` after the last. */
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

/** Whether a task is waiting to be stopped until this node's proxy has confirmed its absence. */
function isAwaited(state: ClusterState, last: NodeReport): boolean {
  for (const { stoppedAtIndex } of state.tasks.values()) {
    if (stoppedAtIndex !== undefined && stoppedAtIndex > last.routesIndex) return true;
  }
  return false;
}
