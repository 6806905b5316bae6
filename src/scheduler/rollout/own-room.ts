// Detects an update whose new task fits only in the place of the old one.

import type { ServiceKey, TaskId } from "../../lib/index.ts";
import type { Service, Task } from "../../model/state/index.ts";
import { mayStopForRoom } from "../../model/state/scheduling/room.ts";
import type { PlacementRefusal, RefusalCode } from "../explain/pending.ts";
import { hasFailedToServe, isFailing } from "../failures.ts";
import { refusalsAfterStop } from "../placement/feasibility.ts";
import type { PlacementRequest } from "../placement/placement-request.ts";
import type { PlanDraft } from "../plan-draft.ts";
import type { SlotState } from "../slots.ts";
import { wasStoppedFirst } from "../stop-reasons.ts";

const shortages: ReadonlySet<RefusalCode> = new Set([
  "insufficient_cpu",
  "insufficient_memory",
  "equipment",
]);

/**
 * Whether a slot's old task has to stop first, because it holds the only room for its successor.
 * `request` and `refusals` are those of the successor's failed placement.
 */
export function mustStopForRoom(
  draft: PlanDraft,
  service: Service,
  { leaving }: SlotState,
  { request, refusals }: { request: PlacementRequest; refusals: readonly PlacementRefusal[] },
): boolean {
  const { view, usages } = draft;
  const [first, ...others] = leaving;
  if (first?.cause !== "revision" || others.length > 0) return false;
  const { task } = first;
  const refusal = refusals.find(({ nodeId }) => nodeId === task.nodeId);
  if (refusal === undefined || !shortages.has(refusal.code)) return false;

  // Stopping such a task loses nothing, whatever order the file asks for.
  const isBroken = isFailing(view, service, task) && !view.isReady(task);
  if (!isBroken && !mayStopForRoom(view.state, service)) return false;
  const fitsWithout = (isReleased: (each: Task) => boolean) =>
    refusalsAfterStop(view, usages, request, isReleased) === undefined;
  if (!fitsWithout(({ id }) => id === task.id)) return false;
  return isBroken || !fitsWithout(selectDeparting(draft));
}

/** Selects the tasks whose room will soon be free, so that waiting for it avoids an outage. */
function selectDeparting(draft: PlanDraft): (task: Task) => boolean {
  const byService = new Map<ServiceKey, ReadonlySet<TaskId>>();
  return ({ service, id }) =>
    byService.getOrInsertComputed(service, () => listDeparting(draft, service)).has(id);
}

function listDeparting(draft: PlanDraft, key: ServiceKey): ReadonlySet<TaskId> {
  const service = draft.view.service(key);
  const ids = new Set<TaskId>();
  for (const task of draft.allTasksOf(key)) {
    if (task.desired === "stopped") {
      // The room of a task that was stopped first belongs to its successor.
      if (!wasStoppedFirst(task)) ids.add(task.id);
      continue;
    }
    if (task.replaces === undefined || service === undefined || service.rollout === "paused")
      continue;
    // This bounds the wait: the old task stays for as long as its successor does not serve.
    if (draft.view.isAlive(task.nodeId) && !hasFailedToServe(draft, service, task))
      ids.add(task.replaces);
  }
  return ids;
}
