// Finds the revision that a service can rely on while its newest is unproven.

import {
  activeRolloutSpec,
  areRevisionsEquivalent,
  isServing,
  type Service,
  serviceKeyOf,
  type Task,
} from "../../model/state/index.ts";
import { wasStoppedAsFailed } from "../../model/state/stored-reasons.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import type { SlotState } from "../slots.ts";
import { wasDisrupted, wasScaledDown, wasUpdated } from "../stop-reasons.ts";

/**
 * The oldest outdated revision that serves, or else the last that is known to have. Undefined
 * unless a rollout is unfinished.
 */
export function findWorkingRevision(draft: PlanDraft, service: Service): number | undefined {
  const { completedRevision, revisions = [], spec } = service;
  if (completedRevision !== undefined && isUpToDate(service, completedRevision)) return undefined;
  if (!draft.mayHaveOutdatedTasks(serviceKeyOf(spec), service))
    return spec.update.pods === undefined ? undefined : completedRevision;
  const failed = revisions.filter(({ hasFailed }) => hasFailed).map(({ revision }) => revision);
  const outdated = draft
    .tasksOf(serviceKeyOf(spec))
    .filter((task) => !task.held && !isUpToDate(service, task.revision))
    .filter((task) => !failed.includes(task.revision))
    .sort((a, b) => a.revision - b.revision);
  // The last report of a node that is down counts too.
  const serving = outdated.find((task) => {
    const status = draft.view.status(task);
    return task.desired === "running" && status !== undefined && isServing(status);
  });
  if (serving !== undefined) return serving.revision;
  if (spec.update.pods !== undefined) return completedRevision;
  // A Compose service records no completion, so only its tasks show what ran before.
  const filled = new Set(draft.runningTasks(serviceKeyOf(spec)).map(({ slot }) => slot));
  const isLastInSlot = (task: Task) =>
    (filled.has(task.slot) ? wasDisrupted(task) : !wasStoppedAsFailed(task)) &&
    findLastOccupant(draft, service, slotOf(service, task)) === task;
  return outdated.find((task) => task.desired === "running" || isLastInSlot(task))?.revision;
}

export function hasCompletedRevision(service: Service, { revision }: Task): boolean {
  return areRevisionsEquivalent(service, revision, service.completedRevision ?? 0);
}

/** Whether a task of the newest revision has served for the monitor period. */
export function isNewestProven(draft: PlanDraft, service: Service): boolean {
  const { monitorMs } = activeRolloutSpec(service);
  return draft
    .runningTasks(serviceKeyOf(service.spec))
    .some(
      (task) => isUpToDate(service, task.revision) && draft.view.hasBeenReadyFor(task, monitorMs),
    );
}

/** The tasks of the newest revision that an earlier plan created, and that are not ready. */
export function unreadyNewTasks(draft: PlanDraft, service: Service): readonly Task[] {
  return draft
    .runningTasks(serviceKeyOf(service.spec))
    .filter((task) => task.createdAtIndex !== undefined && isUpToDate(service, task.revision))
    .filter((task) => !draft.view.isReady(task));
}

type Slot = Pick<SlotState, "service" | "slot" | "only">;

export function slotOf({ spec }: Service, { service, slot, nodeId }: Task): Slot {
  return { service, slot, only: spec.mode.kind === "global" ? nodeId : undefined };
}

export function isInSlot(task: Task, { slot, only }: Slot): boolean {
  return only === undefined ? task.slot === slot : task.nodeId === only;
}

/** The stopped task that a slot has lost and not replaced yet. */
export function findLastOccupant(draft: PlanDraft, service: Service, slot: Slot): Task | undefined {
  const { view } = draft;
  // A change of this plan has no index yet.
  const stoppedAt = (task: Task) => task.stoppedAtIndex ?? Number.MAX_SAFE_INTEGER;
  const createdAt = (task: Task) => task.createdAtIndex ?? Number.MAX_SAFE_INTEGER;
  const tasks = draft.tasksOf(slot.service).filter((task) => !task.held && isInSlot(task, slot));
  if (tasks.some((task) => task.desired === "running" && view.isReady(task))) return undefined;
  const lost = tasks
    .filter((task) => task.desired === "stopped" && !wasScaledDown(task))
    // A node that stays down keeps its stopped tasks in the state, long after they were replaced.
    .filter((task) => view.isAlive(task.nodeId) || stoppedAt(task) >= service.version)
    .filter((task) => !tasks.some((other) => other !== task && createdAt(other) >= stoppedAt(task)))
    .sort((a, b) => stoppedAt(a) - stoppedAt(b));
  // An old task and its unready successor may have been evicted together.
  const old = lost.find((task) => wasDisrupted(task) && !isUpToDate(service, task.revision));
  return old ?? lost.at(-1);
}

/** Whether only this stopped task shows how far an unfinished rollout has got in its slot. */
export function decidesNextRevision(draft: PlanDraft, service: Service, task: Task): boolean {
  if (wasStoppedAsFailed(task)) return false;
  if (findLastOccupant(draft, service, slotOf(service, task)) !== task) return false;
  return findWorkingRevision(draft, service) !== undefined;
}

/** Whether a task was stopped to make way for the newest revision, and not for an earlier one. */
export function wasStoppedForNewest(service: Service, task: Task): boolean {
  return (
    wasUpdated(task) && (task.stoppedAtIndex ?? Infinity) > (service.revisions?.at(-1)?.index ?? 0)
  );
}

/** Whether an outdated task was created although the newest revision already existed. */
export function isRestored(service: Service, task: Task): boolean {
  return (task.createdAtIndex ?? 0) > (service.revisions?.at(-1)?.index ?? Infinity);
}
