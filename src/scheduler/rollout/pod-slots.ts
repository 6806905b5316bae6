// The steps that all rollouts of sandboxed services are made of.

import { areRevisionsEquivalent, type Service, type Task } from "../../model/state/index.ts";
import { fillSlot, replaceSlotTask } from "../fill-slots.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { type SlotState, tasksAt } from "../slots.ts";
import { updateReason, wasDisrupted } from "../stop-reasons.ts";
import { isEstablished } from "./update-monitor.ts";

/** The service as if an earlier revision were its newest. */
export function atRevision(service: Service, revision = service.revision): Service {
  const template = service.templates.get(revision);
  if (template === undefined || revision === service.revision) return service;
  return { ...service, revision, spec: { ...service.spec, template } };
}

export function outdatedPod({ leaving }: SlotState): Task | undefined {
  return leaving.find(({ cause }) => cause === "revision")?.task;
}

/** Whether one of a slot's pods has been ready for long enough, and gets traffic. */
export function isAvailable(draft: PlanDraft, { spec }: Service, slot: SlotState): boolean {
  return tasksAt(slot).some((task) => isEstablished(draft, task, spec.update.monitorMs));
}

export function hasCompletedRevision(service: Service, { revision }: Task): boolean {
  return areRevisionsEquivalent(service, revision, service.completedRevision ?? 0);
}

/** Whether an unfinished rollout may have to start a stopped pod again, with its old revision. */
export function isRestorable(service: Service, task: Task): boolean {
  return (
    wasDisrupted(task) &&
    task.held === undefined &&
    hasCompletedRevision(service, task) &&
    !isUpToDate(service, task.revision)
  );
}

/** Fills an empty slot, or replaces a pod that is lost or on a draining node. It updates nothing. */
export function keepFilled(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  all: readonly SlotState[],
): void {
  if (draft.isFull || slot.staying.length > 0) return;
  if (slot.leaving.length === 0) fillSlot(draft, service, slot, all);
  else if (outdatedPod(slot) === undefined) replaceSlotTask(draft, service, slot, all);
}

/** Without a surge, the reason makes the successor wait until the pod has exited. */
export function stopForUpdate(draft: PlanDraft, service: Service, task: Task): void {
  const mayOverlap = service.spec.update.order === "start-first";
  draft.stop(
    task,
    mayOverlap ? `Replaced by revision ${service.revision}.` : updateReason(service),
  );
}
