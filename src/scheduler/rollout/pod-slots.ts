// The steps that all rollouts of sandboxed services are made of.

import type { Service, Task } from "../../model/state/index.ts";
import { fillSlot, replaceSlotTask, restoreOldTask } from "../fill-slots.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { type SlotState, tasksAt } from "../slots.ts";
import { isEstablished } from "./update-monitor.ts";

export function outdatedPod({ leaving }: SlotState): Task | undefined {
  return leaving.find(({ cause }) => cause === "revision")?.task;
}

/** Whether one of a slot's pods has been ready for long enough, and gets traffic. */
export function isAvailable(draft: PlanDraft, { spec }: Service, slot: SlotState): boolean {
  return tasksAt(slot).some((task) => isEstablished(draft, task, spec.update.monitorMs));
}

/** Fills an empty slot, or replaces a pod that is lost or on a draining node. It updates nothing. */
export function keepFilled(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  all: readonly SlotState[],
): void {
  if (draft.isFull) return;
  if (slot.staying.length > 0) restoreOldTask(draft, service, slot, all);
  else if (slot.leaving.length === 0) fillSlot(draft, service, slot, all);
  else if (outdatedPod(slot) === undefined) replaceSlotTask(draft, service, slot, all);
}

/** Without a surge, the reason makes the successor wait until the pod has exited. */
export function stopForUpdate(draft: PlanDraft, service: Service, task: Task): void {
  const mayOverlap = service.spec.update.order === "start-first";
  const code = mayOverlap ? "replaced" : "stopped_for_update";
  draft.stop(task, { code, revision: service.revision });
}
