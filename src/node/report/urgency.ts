// Decides which changes to a node's report are gossiped immediately, and which can wait.

import {
  type ClusterState,
  fullDiskPercent,
  type HostUsage,
  isFinal,
  isServing,
  type NodeReport,
  sameValue,
  type TaskStatus,
  tasksOnNode,
} from "../../model/state/index.ts";
import { isConfirmationAwaited } from "../../proxy/controller/awaited-tasks.ts";
import { usesAcks } from "../acks/ack.ts";

/**
 * Usage changes constantly and every node decodes the whole report, so its delay grows with the
 * number of tasks or nodes.
 */
const usageDelay = { perItemMs: 250, maxMs: 60_000 };

/** The smallest change of disk usage worth gossiping, as a fraction of capacity. */
const diskThreshold = 0.01;

/** One log entry, or one failed voter, changes these on many nodes. */
const withoutLogFields = {
  routesIndex: undefined,
  awaited: undefined,
  appliedIndex: undefined,
  logIndex: undefined,
  digest: undefined,
  feeder: undefined,
} satisfies { readonly [key in keyof NodeReport]?: unknown };

/** Whether another node acts on, or waits for, a change since the last report. */
export function isUrgent(state: ClusterState, report: NodeReport, last: NodeReport): boolean {
  return (
    hasSignificantChange(state, report.tasks, last.tasks) ||
    !sameValue(report.pending, last.pending) ||
    !sameValue(report.images, last.images) ||
    !sameValue(report.volumes, last.volumes) ||
    !sameValue(selectPoolFacts(report), selectPoolFacts(last)) ||
    !sameValue(report.keys, last.keys) ||
    !sameValue(report.stalePeers, last.stalePeers) ||
    !sameValue(report.vrrp, last.vrrp) ||
    report.isDialOutOnly !== last.isDialOutOnly ||
    report.lacksPodFilter !== last.lacksPodFilter ||
    report.isUpgrading !== last.isUpgrading ||
    report.proxyPid !== last.proxyPid ||
    report.oldProxies?.length !== last.oldProxies?.length ||
    report.isEngineSilent !== last.isEngineSilent ||
    report.cannotWrite !== last.cannotWrite ||
    !hasSameAlerts(report, last) ||
    !sameValue(report.portProblems, last.portProblems) ||
    !sameValue(report.sshPorts, last.sshPorts) ||
    !sameValue(report.portAddresses, last.portAddresses) ||
    confirmsEnd(state, report, last) ||
    (!usesAcks(state) && isConfirmationAwaited(state, report, last))
  );
}

/** What placement and operators wait for. Sizes, lag and progress go with the periodic report. */
function selectPoolFacts({ replication }: NodeReport) {
  const pools = replication?.pools.map(({ group, newest, diverged, error, standbys = [] }) => ({
    group,
    diverged,
    hasSnapshot: newest !== undefined,
    isFailing: error !== undefined,
    copies: standbys.filter(({ lagMs }) => lagMs !== undefined).length,
  }));
  return { unsupported: replication?.unsupported, pools };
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
 * Whether a change affects placement or routing. Start progress does not, nor does the beginning of
 * a stop that all nodes know from the log. A task's disappearance always does.
 */
function hasSignificantChange(
  state: ClusterState,
  tasks: readonly TaskStatus[],
  last: readonly TaskStatus[],
): boolean {
  if (tasks === last) return false;
  const phases = new Map(tasks.map(({ taskId, phase }) => [taskId, phase]));
  const isRelevant = ({ taskId }: TaskStatus) =>
    phases.get(taskId) !== "stopping" || state.tasks.get(taskId)?.desired !== "stopped";
  return (
    last.some(({ taskId }) => !phases.has(taskId)) ||
    !sameValue(selectStarted(tasks).filter(isRelevant), selectStarted(last).filter(isRelevant))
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
export function isDue(
  state: ClusterState,
  report: NodeReport,
  last: NodeReport,
  { ageMs, isLogPositionNeeded }: { readonly ageMs: number; readonly isLogPositionNeeded: boolean },
): boolean {
  const waitMs = Math.max(report.tasks.length, state.nodes.size) * usageDelay.perItemMs;
  const mayWait = last.usage !== undefined && ageMs < Math.min(usageDelay.maxMs, waitMs);
  const isUsageAcked =
    usesAcks(state) && last.usage && report.usage && !hasDiskChanged(last.usage, report.usage);
  const ignored = {
    ...((mayWait || isUsageAcked) && { usage: undefined }),
    ...(usesAcks(state) && !isLogPositionNeeded && withoutLogFields),
  };
  return !sameValue({ ...report, ...ignored }, { ...last, ...ignored });
}

export function hasDiskChanged(before: HostUsage, next: HostUsage): boolean {
  const thresholdBytes = next.diskCapacityBytes * diskThreshold;
  return (
    fullDiskPercent({ usage: before }) !== fullDiskPercent({ usage: next }) ||
    Math.abs(before.diskBytes - next.diskBytes) > thresholdBytes ||
    Math.abs(before.diskCapacityBytes - next.diskCapacityBytes) > thresholdBytes
  );
}

export function hasProgressed(report: NodeReport, last: NodeReport): boolean {
  return (
    report.eventsHead !== last.eventsHead ||
    !sameValue(report.tasks, last.tasks) ||
    !sameValue(report.onsets, last.onsets)
  );
}

/**
 * Whether a local task was stopped that was not running. Its status stays the same, so only
 * `appliedIndex` tells the leader that it will not start.
 */
function confirmsEnd(state: ClusterState, report: NodeReport, last: NodeReport): boolean {
  return tasksOnNode(state, report.nodeId).some(
    ({ id, stoppedAtIndex = 0 }) =>
      stoppedAtIndex > last.appliedIndex &&
      report.tasks.every((status) => status.taskId !== id || isFinal(status)),
  );
}
