// Plans rolling updates: replaces tasks batch by batch, and pauses or rolls back on failures.

import type { ServiceKey } from "../../lib/index.ts";
import type { StopCause } from "../../model/reasons/stop-cause.ts";
import { isCompletedReplica } from "../../model/state/finished-work.ts";
import {
  activeRolloutSpec,
  findUnmetConstraint,
  type Service,
  serviceKeyOf,
  type Task,
  templateOf,
} from "../../model/state/index.ts";
import { mayStopForRoom } from "../../model/state/scheduling/room.ts";
import { isInService } from "../../model/state/scheduling/shutdown.ts";
import { desiredTaskCount } from "../eligible-nodes.ts";
import {
  countRestarts,
  hasFailedToServe,
  isFailing,
  isSkippedByRollout,
  recentFailures,
} from "../failures.ts";
import { mayReturn } from "../fencing.ts";
import { fillSlot, replaceSlotTask, restoreOldTask } from "../fill-slots.ts";
import { hasFailedPrefetch, isPrefetching } from "../image-prefetch.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { wasWokenByUpdate } from "../scale-to-zero.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { isDisplaced, type SlotState } from "../slots.ts";
import { lostCode, wasStoppedFirst } from "../stop-reasons.ts";
import { findAwaitedDataCheck, isDataRefused } from "./await-data-check.ts";
import { canaryQuota } from "./canary.ts";
import { advanceMove, findMove } from "./move.ts";
import { resumeRecoveredDatabase } from "./recovered-database.ts";
import { failRollout } from "./release.ts";
import { isExpendable } from "./stop-first.ts";
import {
  canTakeOver,
  createUpdateMonitor,
  hasRestarted,
  isMonitoringDone,
  type UpdateMonitor,
} from "./update-monitor.ts";
import { requiresStopFirst } from "./update-order.ts";
import { isRestored } from "./working-revision.ts";

/** Maximum number of blocked slots that one plan skips. */
const maxSkippedSlots = 20;

/**
 * Pauses or rolls back a rollout that exceeds its failure ratio. A resumed rollout is evaluated
 * once its forgiven restarts are committed. Returns whether it decided anything, in which case the
 * rest of the service waits for the next pass.
 *
 * A rollout is in progress while the state has an outdated task, running or stopped.
 * `prune-tasks.ts` keeps one until the new tasks have served for `monitorMs`.
 */
export function evaluateRollout(draft: PlanDraft, key: ServiceKey, service: Service): boolean {
  const { failureAction, maxFailureRatio } = activeRolloutSpec(service);
  if (service.rollout === "paused") return resumeRecoveredDatabase(draft, key, service);
  if (failureAction === "continue") return false;
  const tasks = draft.tasksOf(key);
  const areAllNew = tasks.every((task) => isUpToDate(service, task.revision));
  if (areAllNew && !wasWokenByUpdate(draft.view, service)) return false;
  if (service.resumedAtIndex !== undefined && service.forgivenRestarts === undefined) {
    draft.setRollout(key, "normal", { forgivenRestarts: countRestarts(draft, key, service) });
    return true;
  }
  const failing = tasks.filter((task) =>
    task.revision === service.revision
      ? isFailing(draft.view, service, task)
      : hasFailedPrefetch(draft.view, task) || isDataRefused(draft.view, task),
  );
  const isGlobal = service.spec.mode.kind === "global";
  const failingSlots = new Set(failing.map((task) => (isGlobal ? task.nodeId : task.slot)));
  const total = canaryQuota(draft, key, service) ?? desiredTaskCount(draft.view, service);
  if (failingSlots.size === 0 || failingSlots.size / Math.max(1, total) <= maxFailureRatio)
    return false;
  failRollout(draft, key, service);
  return true;
}

/**
 * Converges every slot to exactly one up-to-date task. Slots whose task is lost or draining are
 * handled at once. Outdated ones are updated `parallelism` at a time, each batch after the previous
 * one serves.
 */
export function reconcileSlots(
  draft: PlanDraft,
  service: Service,
  slots: readonly SlotState[],
): void {
  const monitor = createUpdateMonitor(draft, service, slots);
  const surviving = slots.map((each) => stopRedundantTasks(draft, service, each, monitor));
  const isUpdating = surviving.some(({ leaving }) =>
    leaving.some(({ cause }) => cause === "revision"),
  );
  let busy = 0;
  let emptied = 0;
  const stopped = surviving.flatMap(({ leaving }) => leaving);
  const isStopping = requiresStopFirst(draft, service, stopped);
  const yieldsRoom = isUpdating && mayStopForRoom(draft.view.state, service);
  const isUnproven = (task: Task) =>
    hasRestarted(draft, service, task) || (yieldsRoom && task.replaces === undefined);
  for (const slotState of surviving) {
    if (draft.isFull) return;
    // Otherwise the old task stayed until the new one had passed monitoring.
    const isMonitored = isStopping || slotState.staying.some(isUnproven);
    if (advanceSlot(draft, service, slotState, { all: surviving, monitor })) busy += 1;
    else if (wasEmptiedByUpdate(draft, service, slotState)) emptied += 1;
    else if (isUpdating && isMonitored && !isMonitoringDone(draft, service, slotState, monitor))
      busy += 1;
  }
  updateNextBatch(draft, service, surviving, { busy, emptied });
}

/**
 * Handles urgent work for a slot. Returns whether the slot has, or is about to get, a task that
 * does not serve yet. Such slots count against the rollout's parallelism.
 */
function advanceSlot(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  { all, monitor }: { readonly all: readonly SlotState[]; readonly monitor: UpdateMonitor },
): boolean {
  const { staying, leaving } = slotState;
  if (staying.length > 0) {
    restoreOldTask(draft, service, slotState, all);
    // A global task on a lost node may never start, and must not block the rollout.
    return !staying.some(
      (task) =>
        draft.view.isLost(task) ||
        isSkippedByRollout(draft.view, service, task) ||
        canTakeOver(draft, service, slotState, { task, monitor }),
    );
  }
  if (leaving.length === 0) return fillSlot(draft, service, slotState, all);
  return leaving.some(isDisplaced) && replaceSlotTask(draft, service, slotState, all);
}

/**
 * Whether an update emptied the slot and there has been no capacity to refill it. If a successor
 * failed, `failureAction` applies instead.
 */
function wasEmptiedByUpdate(draft: PlanDraft, service: Service, slotState: SlotState): boolean {
  const { service: key, slot, only, staying, leaving } = slotState;
  if (staying.length > 0 || leaving.length > 0) return false;
  if (recentFailures(draft, slotState, service.revision).length > 0) return false;
  return draft
    .stoppedTasks(key)
    .filter((task) => (only === undefined ? task.slot === slot : task.nodeId === only))
    .some((task) => wasStoppedForUpdate(draft, service, task));
}

/** Whether only an update keeps the task from running: its node is up and should run it. */
export function wasStoppedForUpdate({ view }: PlanDraft, service: Service, task: Task): boolean {
  const node = view.node(task.nodeId);
  if (!wasStoppedFirst(task) || node === undefined || view.isLost(task)) return false;
  if (service.spec.mode.kind !== "global") return true;
  // A global task is not replaced if its node is down, draining or no longer meets the constraints.
  const isFit = findUnmetConstraint(service.spec, node) === undefined;
  return isFit && node.status === "alive" && isInService(node.node);
}

/**
 * Stops duplicates, and leaving tasks whose successor has taken over. In a paused rollout both
 * revisions count as staying. The new one wins only if it is stable, so that a briefly running
 * crash loop cannot displace a serving task.
 */
export function stopRedundantTasks(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  monitor: UpdateMonitor,
): SlotState {
  const move = findMove(slotState);
  if (move) return { ...slotState, staying: [advanceMove(draft, service, move)] };
  const { view } = draft;
  const isPaused = service.rollout === "paused";
  const isComplete = (task: Task) => isCompletedReplica(task) && isUpToDate(service, task.revision);
  const [kept, ...duplicates] = slotState.staying.toSorted(
    (a, b) =>
      Number(isComplete(b)) - Number(isComplete(a)) ||
      Number(view.isReady(b)) - Number(view.isReady(a)) ||
      Number(isStable(draft, service, b)) - Number(isStable(draft, service, a)) ||
      (isPaused ? a.revision - b.revision : b.revision - a.revision) ||
      a.createdAtMs - b.createdAtMs ||
      (a.id < b.id ? -1 : 1),
  );
  for (const task of duplicates) {
    if (!isKeptForDebugging(draft, task)) draft.stop(task, { code: "duplicate" });
  }
  if (kept === undefined) return stopLeavingDuplicates(draft, service, slotState);
  const isDone = canTakeOver(draft, service, slotState, { task: kept, monitor });
  // Lost tasks wait too: their node may return with them before the successor serves.
  const leaving = slotState.leaving.filter((each) => {
    const { task, cause } = each;
    if (mayReturn(service, task, cause) && isUpToDate(service, task.revision)) return true;
    if (isDone) draft.stop(task, toStopCause(draft, service, each, kept));
    return !isDone;
  });
  const remaining = { ...slotState, staying: [kept], leaving };
  const areOutdated = leaving.every(({ task }) => !isUpToDate(service, task.revision));
  return areOutdated ? stopLeavingDuplicates(draft, service, remaining) : remaining;
}

function stopLeavingDuplicates(draft: PlanDraft, service: Service, slot: SlotState): SlotState {
  if (slot.leaving.length < 2) return slot;
  const moved = advanceOutdatedMove(draft, service, slot);
  return stopOutdatedDuplicates(draft, service, stopLostDuplicates(draft, service, moved));
}

/**
 * Stops a displaced task once its outdated replacement serves. Until then the slot is planned as if
 * it had only the replacement.
 */
function advanceOutdatedMove(draft: PlanDraft, service: Service, slot: SlotState): SlotState {
  for (const original of slot.leaving.filter(isDisplaced)) {
    const { id, revision } = original.task;
    const replacement = slot.leaving.find(
      ({ task, cause }) =>
        cause === "revision" && task.replaces === id && task.revision <= revision,
    )?.task;
    if (replacement === undefined) continue;
    if (draft.view.isReady(replacement))
      draft.stop(original.task, toStopCause(draft, service, original, replacement));
    return { ...slot, leaving: slot.leaving.filter((other) => other !== original) };
  }
  return slot;
}

/** Whether a task has been serving for the monitor period. */
export function isStable({ view }: PlanDraft, service: Service, task: Task): boolean {
  return view.hasBeenReadyFor(task, activeRolloutSpec(service).monitorMs);
}

/**
 * Stops redundant lost tasks. One needs no replacement of its own while an older task still serves
 * the slot.
 */
function stopLostDuplicates(draft: PlanDraft, service: Service, slotState: SlotState): SlotState {
  const present = slotState.leaving.filter(({ cause }) => cause !== "lost");
  if (present.length === 0) {
    const [first, ...others] = slotState.leaving.toSorted(
      (a, b) => a.task.createdAtMs - b.task.createdAtMs,
    );
    for (const { task } of others) draft.stopLost(task);
    return { ...slotState, leaving: first === undefined ? [] : [first] };
  }
  for (const { task, cause } of slotState.leaving) {
    if (cause !== "lost" || mayReturn(service, task, cause)) continue;
    draft.stopLost(task);
  }
  return { ...slotState, leaving: present };
}

/**
 * A superseded update leaves the old task and its unfinished successor. One is enough until the
 * newest serves, and both might use the capacity that it needs. The one that has served for
 * `monitorMs` stays, since the other may be between crashes.
 */
function stopOutdatedDuplicates(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
): SlotState {
  const { view } = draft;
  const [kept, ...duplicates] = slotState.leaving.toSorted(
    (a, b) =>
      Number(view.isReady(b.task)) - Number(view.isReady(a.task)) ||
      Number(isStable(draft, service, b.task)) - Number(isStable(draft, service, a.task)) ||
      Number(a.cause === "drain") - Number(b.cause === "drain") ||
      a.task.createdAtMs - b.task.createdAtMs ||
      (a.task.id < b.task.id ? -1 : 1),
  );
  if (kept === undefined) return slotState;
  const isServed = view.isReady(kept.task);
  const redundant = duplicates.filter(({ task, cause }) => {
    // A task on an unreachable node may still be serving.
    const mayStop = cause !== "lost" && (isServed || view.isAlive(task.nodeId));
    return mayStop && !isKeptForDebugging(draft, task);
  });
  for (const { task } of redundant) draft.stop(task, { code: "duplicate" });
  return { ...slotState, leaving: slotState.leaving.filter((each) => !redundant.includes(each)) };
}

/** Whether an unhealthy task is kept for debugging although another has taken over. */
function isKeptForDebugging(draft: PlanDraft, task: Task): boolean {
  const isKept =
    templateOf(draft.view.stateFor(task.service), task)?.healthCheck?.keepUnhealthy === true;
  return isKept && draft.view.status(task)?.health === "unhealthy";
}

/**
 * Slots that the update has emptied count against its parallelism, except for tasks whose stop loses
 * nothing. Such a task may hold the only capacity for its own fix.
 */
function updateNextBatch(
  draft: PlanDraft,
  service: Service,
  slots: readonly SlotState[],
  { busy, emptied }: { readonly busy: number; readonly emptied: number },
): void {
  const due = slots.filter(
    ({ staying, leaving }) =>
      staying.length === 0 && leaving.length > 0 && !leaving.some(isDisplaced),
  );
  if (due.length === 0) return;
  const { parallelism, delayMs } = activeRolloutSpec(service);
  const [{ service: key } = { service: undefined }] = slots;
  const quota = key === undefined ? undefined : canaryQuota(draft, key, service);
  const forCanary = quota === undefined ? slots.length : quota - countUpdatedSlots(slots);
  const free = (parallelism === 0 ? slots.length : parallelism) - busy;
  const isDispensable = ({ leaving }: SlotState) =>
    leaving.every(({ task }) => isExpendable(draft, service, task));
  const isStalled = free <= emptied;
  const budget = Math.min(isStalled ? free : free - emptied, forCanary);
  if (budget <= 0) return;
  const allowed = isStalled ? due.filter(isDispensable) : due;
  if (allowed.length === 0 || isWithinDelay(draft, service, slots, delayMs)) return;
  // Replace tasks that do not serve first, which costs no availability.
  const order = allowed.toSorted(
    (a, b) => Number(isServing(draft, a)) - Number(isServing(draft, b)) || a.slot - b.slot,
  );
  let remaining = budget;
  // A slot that is backing off or lacks capacity must not block the others.
  for (const slotState of order.slice(0, budget + maxSkippedSlots)) {
    if (draft.isFull || remaining === 0) return;
    if (replaceSlotTask(draft, service, slotState, slots)) remaining -= 1;
    // This slot is effectively empty and next in line, so do not take down a serving one instead.
    else if (isAboutToServe(draft, service, slotState)) remaining -= 1;
  }
}

/** Whether a slot does not serve, but only waits for its image, a check or a restored task. */
function isAboutToServe(draft: PlanDraft, service: Service, slot: SlotState): boolean {
  if (isServing(draft, slot)) return false;
  const isStarting = (task: Task) =>
    draft.view.isAlive(task.nodeId) &&
    isRestored(service, task) &&
    !hasFailedToServe(draft, service, task);
  if (findAwaitedDataCheck(draft.view, service, slot)?.reason === "checking_data") return true;
  return isPrefetching(draft.view, slot) || slot.leaving.some(({ task }) => isStarting(task));
}

/** Whether the previous batch has served for less than `delayMs`. */
function isWithinDelay(
  draft: PlanDraft,
  service: Service,
  slots: readonly SlotState[],
  delayMs: number,
): boolean {
  const since = slots
    .flatMap(({ staying }) => staying)
    .filter((task) => task.revision === service.revision)
    .map((task) => draft.view.readySinceMs(task) ?? 0);
  const nextMs = Math.max(0, ...since) + delayMs;
  if (draft.view.hasPassed(nextMs)) return false;
  draft.delayUpdate(serviceKeyOf(service.spec), nextMs);
  return true;
}

function isServing(draft: PlanDraft, { leaving }: SlotState): boolean {
  return leaving.some(({ task }) => draft.view.isReady(task));
}

function toStopCause(
  draft: PlanDraft,
  service: Service,
  { task, cause }: SlotState["leaving"][number],
  kept: Task,
): StopCause {
  const successorNode = draft.view.nodeNameOf(kept);
  switch (cause) {
    case "lost":
      return { code: lostCode(draft.view, task), successorNode };
    case "drain":
      return { code: "node_draining", successorNode };
    case "constraint":
      return { code: "constraint_unmet", successorNode };
    case "dependency":
      return { code: "dependency_updated", successorNode };
    case "revision":
      return { code: "updated", revision: service.revision, successorNode };
  }
}

/** Counts the slots that have an up-to-date task or are empty. */
function countUpdatedSlots(slots: readonly SlotState[]): number {
  return slots.filter(({ staying, leaving }) => staying.length > 0 || leaving.length === 0).length;
}
