// Keeps a scale-down from restarting a stalled rollout. Only its unready task holds that rollout
// back, so removing the task would let it stop a serving one next.

import { desiredReplicas, type Service, serviceKeyOf, type Task } from "../../model/state/index.ts";
import { stopCodeOf } from "../../model/state/stored-reasons.ts";
import { hasFailedToServe } from "../failures.ts";
import { blocksSuccessor } from "../placement/previous-writers.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { requiresStopFirst } from "./update-order.ts";
import { isNewestProven, unreadyNewTasks } from "./working-revision.ts";

/** Whether a scale-down waits to see if the first new task of a stop-first update gets ready. */
export function awaitsFirstAttempt(draft: PlanDraft, service: Service): boolean {
  const attempts = listAttempts(draft, service);
  if (attempts.every((task) => hasFailedToServe(draft, service, task))) return false;
  return draft
    .runningTasks(serviceKeyOf(service.spec))
    .some(
      (task) =>
        requiresStopFirst(draft, service, [{ task, cause: "revision" }]) ||
        blocksSuccessor(draft.view, service, task),
    );
}

export function stopExcessTask(draft: PlanDraft, service: Service, task: Task): void {
  const isAttempt = !draft.view.isReady(task) && listAttempts(draft, service).includes(task);
  if (isAttempt) draft.stop(task, { code: "never_ready" });
  else draft.stop(task, { code: "scaled_down", replicas: desiredReplicas(service) });
}

/** The stopped task that shows that the newest revision was tried, and has never served. */
export function findAbandonedAttempt(draft: PlanDraft, service: Service): Task | undefined {
  const stopped = draft
    .stoppedTasks(serviceKeyOf(service.spec))
    .filter((task) => task.revision === service.revision);
  const withdrawn = stopped.find((task) => stopCodeOf(task) === "withdrawn");
  if (withdrawn && !isNewestProven(draft, service)) return withdrawn;
  const attempt = stopped.find((task) => stopCodeOf(task) === "never_ready");
  return attempt && reliesOnOldTasks(draft, service) ? attempt : undefined;
}

function listAttempts(draft: PlanDraft, service: Service): readonly Task[] {
  return reliesOnOldTasks(draft, service) ? unreadyNewTasks(draft, service) : [];
}

function reliesOnOldTasks(draft: PlanDraft, service: Service): boolean {
  if (service.rollout === "paused" || desiredReplicas(service) === 0) return false;
  const hasOldTask = draft
    .tasksOf(serviceKeyOf(service.spec))
    .some((task) => !isUpToDate(service, task.revision));
  return hasOldTask && !isNewestProven(draft, service);
}
