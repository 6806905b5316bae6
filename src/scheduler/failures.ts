// Handles failed tasks: stops them, computes backoff, and attributes each failure to the revision
// or the node.

import { backoffMs, type NodeId, type ServiceKey, type TaskId } from "../lib/index.ts";
import { reportedFailure, uncodedFailure } from "../model/reasons/failure.ts";
import type { FailureCode } from "../model/reasons/schemas.ts";
import { givesUp, restartsAfterSuccess } from "../model/spec/restart-rules.ts";
import { claimSpecsOf } from "../model/state/claims/claim-mounts.ts";
import {
  activeRolloutSpec,
  findUnmetConstraint,
  type Service,
  type Task,
  type TaskStatus,
  tasksOf,
  templateOf,
} from "../model/state/index.ts";
import { isInService } from "../model/state/scheduling/shutdown.ts";
import { countBackoffSteps } from "../model/state/scheduling/slot-backoff.ts";
import { wasStoppedAsFailed } from "../model/state/stored-reasons.ts";
import { writesData } from "../model/state/volumes/storage-mounts.ts";
import type { PlanDraft } from "./plan-draft.ts";
import { isUpToDate, type SchedulerView } from "./scheduler-view.ts";
import type { SlotState } from "./slots.ts";
import { wasNotStarted } from "./stop-reasons.ts";

const initialBackoffMs = 1_000;
const maxBackoffMs = 60_000;

/** More failures would not lengthen the backoff. */
export const maxRetainedFailures = 7;

/**
 * Stops terminally failed tasks and deletes those of removed nodes, so that their slots are
 * refilled. A task that must not restart keeps its result. Also schedules a pass for when a missing
 * node counts as lost.
 */
export function stopFailedTasks(draft: PlanDraft, key: ServiceKey): void {
  for (const task of draft.runningTasks(key)) {
    if (draft.isFullOfFailures) return;
    const node = draft.view.node(task.nodeId);
    if (node === undefined) {
      draft.forget(task);
      continue;
    }
    const lostAtMs = draft.view.lostAtMs(task);
    if (lostAtMs !== undefined) draft.wakeAt(lostAtMs);
    const status = draft.view.status(task);
    if (rescheduleFailedStart(draft, task)) continue;
    if (draft.view.hasCompleted(task)) {
      recordCompletion(draft, task);
      continue;
    }
    if (status?.phase !== "failed") continue;
    if (isReplaceable(draft.view, task, status)) {
      const failure = reportedFailure(status) ?? uncodedFailure("its node gave it up.");
      draft.stop(task, { code: "failed" }, failure);
    } else if (task.result === undefined) {
      // Commit the result, or the node would start the task again once its daemon loses track of it.
      draft.finish(task, status);
    }
  }
}

/** Commits that a replica has completed, or replaces it if a deploy has since asked for restarts. */
function recordCompletion(draft: PlanDraft, task: Task): void {
  const state = draft.view.stateFor(task.service);
  const service = state.services.get(task.service);
  if (service === undefined) return;
  const status = draft.view.status(task);
  if (isUpToDate(service, task.revision) && restartsAfterSuccess(service.spec))
    draft.stop(task, { code: "stopped_for_update", revision: service.revision });
  else if (task.result === undefined && status !== undefined) draft.finish(task, status);
}

/** The failed tasks of one slot and revision that are still in the state, oldest first. */
export function recentFailures(
  draft: PlanDraft,
  { service, slot, only }: Pick<SlotState, "service" | "slot" | "only">,
  revision: number,
): readonly Task[] {
  return draft
    .stoppedTasks(service)
    .filter((task) => wasStoppedAsFailed(task) && task.revision === revision)
    .filter((task) => (only === undefined ? task.slot === slot : task.nodeId === only))
    .sort((a, b) => failedAtMs(draft.view, a) - failedAtMs(draft.view, b));
}

/**
 * When a slot may be refilled: 1 s, 2 s, 4 s … after its last failure. The first replacement in a
 * crash loop is quick, since another node may cure it. Later ones continue the restart backoff.
 */
export function retryAtMs(view: SchedulerView, failures: readonly Task[]): number {
  const last = failures.at(-1);
  if (last === undefined) return view.now;
  const earlier = failures.slice(0, -1);
  const delayMs = backoffMs(earlier.length + countBackoffSteps(earlier), {
    initialMs: initialBackoffMs,
    maxMs: maxBackoffMs,
  });
  return failedAtMs(view, last) + delayMs;
}

/** Counts per node the failures of this slot, and the failed starts of the whole revision. */
export function countPlacementFailures(
  draft: PlanDraft,
  slotState: Pick<SlotState, "service" | "slot" | "only">,
  revision: number,
): ReadonlyMap<NodeId, number> {
  const own = recentFailures(draft, slotState, revision);
  const others = draft
    .stoppedTasks(slotState.service)
    .filter((task) => task.revision === revision && wasNotStarted(task));
  return failuresByNode([...new Set([...own, ...others])]);
}

export function failuresByNode(failures: readonly Task[]): ReadonlyMap<NodeId, number> {
  const counts = new Map<NodeId, number>();
  for (const task of failures) counts.set(task.nodeId, (counts.get(task.nodeId) ?? 0) + 1);
  return counts;
}

/**
 * Whether a task of the newest revision is failing: it failed terminally, is unhealthy, or is
 * crash-looping. A single restart may have an external cause.
 */
export function isFailing(view: SchedulerView, service: Service, task: Task): boolean {
  if (isNodeFault(view, service, task)) return false;
  if (wasStoppedAsFailed(task)) {
    // A task stopped by this plan has no index yet.
    return (task.stoppedAtIndex ?? Number.POSITIVE_INFINITY) > (service.resumedAtIndex ?? 0);
  }
  const status = view.status(task);
  if (task.desired === "stopped" || status === undefined) return false;
  const forgiven = service.forgivenRestarts?.[task.id] ?? 0;
  const restarts = ownRestarts(status);
  if (isDown(status) && restarts >= forgiven) return true;
  const isStable = view.hasBeenReadyFor(task, activeRolloutSpec(service).monitorMs);
  return restarts - forgiven >= 2 && !isStable;
}

/** How long a task that reports no failure is expected to become ready. */
const expectedStartMs = 120_000;

/** Whether a task is not ready, and no longer just starting. */
export function hasFailedToServe(draft: PlanDraft, service: Service, task: Task): boolean {
  const { view } = draft;
  if (view.isReady(task) || !view.isAlive(task.nodeId)) return false;
  if (hasStartFailed(view, task) || isFailing(view, service, task)) return true;
  draft.wakeAt(task.createdAtMs + expectedStartMs);
  return view.hasPassed(task.createdAtMs + expectedStartMs);
}

/**
 * Counts the restarts of each task of the newest revision. A task that is down counts one more,
 * whether it is about to restart or is kept for debugging.
 */
export function countRestarts(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
): Readonly<Record<TaskId, number>> {
  const counts: Record<TaskId, number> = {};
  for (const task of draft.runningTasks(key)) {
    const status = draft.view.status(task);
    if (task.revision !== service.revision || status === undefined) continue;
    const restarts = ownRestarts(status) + (isDown(status) ? 1 : 0);
    if (restarts > 0) counts[task.id] = restarts;
  }
  return counts;
}

/**
 * Whether a rollout skips a task: it stays down and a user resumed anyway, or it is a global task
 * that its node cannot start.
 */
export function isSkippedByRollout(view: SchedulerView, service: Service, task: Task): boolean {
  if (isTiedToNodes(service) && isNodeFault(view, service, task)) return true;
  const status = view.status(task);
  const forgiven = service.forgivenRestarts?.[task.id] ?? 0;
  // First, because reading the whole state makes every later pass plan the service again.
  if (status === undefined || !isDown(status) || ownRestarts(status) >= forgiven) return false;
  const { healthCheck } = service.spec.template;
  const staysUnhealthy =
    healthCheck?.keepUnhealthy === true ||
    service.spec.onlyReportsHealth === true ||
    writesData(view.state, task);
  const hasGivenUp = status.phase === "failed" && givesUp(service.spec);
  return service.spec.template.restart.condition === "none" || hasGivenUp || staysUnhealthy;
}

/** Excludes restarts caused by the engine or host. */
function ownRestarts({ restarts, interruptions = 0 }: TaskStatus): number {
  return restarts - interruptions;
}

/** Failed starts on one node before another node is tried. */
const startsBeforeMove = 2;

/** Stops a task that its node cannot start, if another node can or has not been tried. */
export function rescheduleFailedStart(draft: PlanDraft, task: Task): boolean {
  const { view } = draft;
  const service = view.service(task.service);
  const status = view.status(task);
  const { startFailures = 0, phase } = status ?? {};
  const isDue = startFailures >= startsBeforeMove || (phase === "failed" && startFailures > 0);
  if (!isDue || service === undefined || isTiedToNodes(service)) return false;
  if (waitsInPlace(view, service, task)) return false;
  if (!hasOtherEligibleNode(view, service, task) || !isNodeFault(view, service, task)) return false;
  const name = view.node(task.nodeId)?.node.name ?? task.nodeId;
  draft.stop(task, { code: "not_started", node: name }, reportedFailure(status));
  return true;
}

/** The failed starts that another node may not have. */
const nodeFailures: ReadonlySet<FailureCode> = new Set(["no_space", "port_in_use", "start_failed"]);

/** Whether a pod that cannot start stays on its node, and is retried there. */
function waitsInPlace(view: SchedulerView, service: Service, task: Task): boolean {
  const { template, batch } = service.spec;
  if (template.sandbox === undefined) return false;
  // A bare Pod is never replaced, and a Job's pod may have done a part of its work.
  if (template.sandbox.naming.kind === "fixed" || batch !== undefined) return true;
  // Its volumes decide where it runs.
  if (claimSpecsOf(template).length > 0) return true;
  // Its replacement would get the newest revision, which may be worse.
  if (!isUpToDate(service, task.revision)) return true;
  // A missing image or value is missing on every node, and may still arrive.
  return !nodeFailures.has(reportedFailure(view.status(task))?.reason ?? "unknown");
}

/**
 * Whether a failed start is the node's fault, such as a full disk, missing driver or broken mount.
 * It is the revision's fault once two nodes fail and none has started it.
 */
function isNodeFault(view: SchedulerView, service: Service, task: Task): boolean {
  if (!hasStartFailed(view, task)) return false;
  const sameRevision = tasksOf(view.stateFor(task.service), task.service).filter(
    ({ revision }) => revision === task.revision,
  );
  const failed = sameRevision.filter((each) => hasStartFailed(view, each));
  const failedNodes = new Set(failed.map(({ nodeId }) => nodeId));
  // It is back on the node where it failed, so no other can take it, for example because of a
  // volume.
  const isOnFailedNode = failed.some(
    ({ id, slot, nodeId }) => id !== task.id && slot === task.slot && nodeId === task.nodeId,
  );
  if (isOnFailedNode && !isTiedToNodes(service)) return false;
  const runs = sameRevision.some(
    (each) => !failedNodes.has(each.nodeId) && view.status(each)?.phase === "running",
  );
  return runs || (failedNodes.size < 2 && hasOtherEligibleNode(view, service, task));
}

/** Whether the service's tasks are tied to their nodes. */
function isTiedToNodes({ spec: { mode } }: Service): boolean {
  return mode.kind === "global" || mode.kind === "global-job";
}

function hasStartFailed(view: SchedulerView, task: Task): boolean {
  return wasNotStarted(task) || (view.status(task)?.startFailures ?? 0) > 0;
}

/** Whether another node is eligible for the service's tasks. */
function hasOtherEligibleNode(
  { nodesInOrder }: SchedulerView,
  service: Service,
  { nodeId }: Task,
): boolean {
  return nodesInOrder.some(
    (each) =>
      each.node.id !== nodeId &&
      each.status === "alive" &&
      isInService(each.node) &&
      (!each.node.isCordoned || isTiedToNodes(service)) &&
      findUnmetConstraint(service.spec, each) === undefined,
  );
}

/** An update waits for a slow start until its deadline. */
function isDown({ phase, health, isInStartGrace }: TaskStatus): boolean {
  return phase === "failed" || (health === "unhealthy" && !isInStartGrace);
}

/** The time of a failure, clamped because the node's clock may be ahead or its report missing. */
function failedAtMs(view: SchedulerView, task: Task): number {
  const status = view.status(task);
  const reportedMs = status?.phase === "failed" ? status.sinceMs : task.createdAtMs;
  return view.capAtNow(Math.max(task.createdAtMs, reportedMs));
}

/** A task that must never restart is not replaced either, so that its failure stays visible. */
function isReplaceable(view: SchedulerView, task: Task, { startFailures }: TaskStatus): boolean {
  const template = templateOf(view.stateFor(task.service), task);
  const spec = view.service(task.service)?.spec;
  if (spec && givesUp(spec, template) && !startFailures) return false;
  return template?.restart.condition !== "none" && template?.sandbox?.naming.kind !== "fixed";
}
