// The check that every kind of update makes before it stops a task whose successor does not serve.

import { areRevisionsEquivalent, type Service, type Task } from "../../model/state/index.ts";
import { findPriority } from "../../model/state/scheduling/priority-classes.ts";
import { findMissingInput } from "../../model/state/secrets/value-sets.ts";
import { stopFailureOf } from "../../model/state/stored-reasons.ts";
import {
  explainMissingInput,
  explainUnplaceable,
  explainUnprovenRevision,
  explainWaitingForStop,
  type PendingReplica,
} from "../explain/pending.ts";
import { hasFailedToServe } from "../failures.ts";
import { findAwaitedImage } from "../image-prefetch.ts";
import { refusalsAfterStop } from "../placement/feasibility.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate, priorityOf } from "../scheduler-view.ts";
import { buildRequest, newestRevision } from "../slot-request.ts";
import type { SlotState } from "../slots.ts";
import { findAwaitedDataCheck } from "./await-data-check.ts";
import { findAwaitedRestorePoint } from "./await-restore-point.ts";
import { findAbandonedAttempt } from "./scale-down.ts";
import { findWorkingRevision, isInSlot } from "./working-revision.ts";

/** Whether a slot's leaving tasks may stop for the newest revision. If not, the draft says why. */
export function mayStopFirst(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  all: readonly SlotState[],
): boolean {
  const blocker = findStopBlocker(draft, service, slot, all);
  if (blocker !== undefined) draft.explain(blocker);
  return blocker === undefined;
}

/** Why a slot's leaving tasks have to keep running, if they do. */
export function findStopBlocker(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  all: readonly SlotState[],
): PendingReplica | undefined {
  const forData =
    findAwaitedDataCheck(draft.view, service, slot) ??
    findAwaitedRestorePoint(draft, service, slot, "stop");
  if (slot.leaving.every(({ task }) => isExpendable(draft, service, task))) return forData;
  return (
    findUnfinishedMove(draft, service, slot) ??
    findStartBlocker(draft, service, slot, all) ??
    findAwaitedImage(draft.view, slot) ??
    forData
  );
}

/** Why the newest revision could not start in a slot, even with the slot's other tasks gone. */
export function findStartBlocker(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  all: readonly SlotState[],
): PendingReplica | undefined {
  const { view, usages } = draft;
  const missing = findMissingInput(view.state, service.spec);
  if (missing !== undefined) return explainMissingInput(slot, missing);
  const attempt = findAbandonedAttempt(draft, service);
  if (attempt !== undefined) return explainUnprovenRevision(slot, stopFailureOf(attempt)?.message);
  if (slot.staying.length > 0) return undefined;

  const stopsAll = service.spec.update.pods?.kind === "recreate";
  const leaving = draft
    .tasksOf(slot.service)
    .filter((task) => isInSlot(task, slot) || (stopsAll && !isUpToDate(service, task.revision)));
  const request = buildRequest(draft, service, slot, all, newestRevision(service), leaving);
  const priority = findPriority(view.state, service.spec);
  const isPreemptible = (task: Task) =>
    priority?.preempts === true &&
    priorityOf(view.service(task.service), view.state) < priority.value;
  const refusals = refusalsAfterStop(view, usages, request, isPreemptible);
  return refusals && explainUnplaceable(slot, refusals);
}

/**
 * Whether stopping a task loses nothing. One of the working revision may recover, as after a
 * reboot, so it only yields to a successor that can start.
 */
export function isExpendable(draft: PlanDraft, service: Service, task: Task): boolean {
  if (!hasFailedToServe(draft, service, task)) return false;
  const working = findWorkingRevision(draft, service);
  return ![working, service.completedRevision].some(
    (revision) =>
      revision !== undefined && areRevisionsEquivalent(service, task.revision, revision),
  );
}

/** A task that is about to take over from another would only be created again. */
function findUnfinishedMove(draft: PlanDraft, service: Service, slot: SlotState) {
  for (const { task } of slot.leaving) {
    const original = draft.runningTasks(slot.service).find(({ id }) => id === task.replaces);
    if (original?.revision !== task.revision || draft.view.isReady(task)) continue;
    if (!hasFailedToServe(draft, service, task))
      return explainWaitingForStop(slot, draft.view.nodeNameOf(original));
  }
  return undefined;
}
