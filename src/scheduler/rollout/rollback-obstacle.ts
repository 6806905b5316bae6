// Decides whether the cluster may put a service back on its previous revision by itself.

import type { ReleaseException } from "../../model/reasons/release-codes.ts";
import { templatesBefore } from "../../model/state/fsm/apply-rollback.ts";
import {
  activeRolloutSpec,
  imagesOf,
  type Service,
  serviceKeyOf,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";
import { findRevertTarget, keepsNewData } from "../../model/state/releases/database-revision.ts";
import type { ReleaseMember } from "../../model/state/releases/release-record.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { wasNotStarted } from "../stop-reasons.ts";

/** `isKnownToHaveRun` overrides what the tasks suggest about the present data. */
export function findRollbackObstacle(
  draft: PlanDraft,
  service: Service,
  member?: ReleaseMember,
  isKnownToHaveRun?: boolean,
): ReleaseException | undefined {
  if (activeRolloutSpec(service).failureAction !== "rollback") return "failure_action";
  const previous = member ? member.previous : templatesBefore(service)[0]?.[0];
  if (previous === undefined || !keepsNewData(service.spec)) return undefined;
  const target = findRevertTarget(service, member?.revision ?? service.revision, previous);
  // Only a release can go back to a revision that has failed.
  if (member === undefined && target !== previous) return "database";
  const old = service.templates.get(target);
  if (old === undefined) return undefined;
  const hasNewImage = (revision: number) =>
    !imagesOf(service.templates.get(revision) ?? old).isSubsetOf(imagesOf(old));
  if (!hasNewImage(service.revision)) return undefined;
  if (isKnownToHaveRun !== undefined) return isKnownToHaveRun ? "database" : undefined;
  const tasks = draft.view.committedTasks(serviceKeyOf(service.spec));
  const hasRun = tasks.some(
    (task) =>
      task.revision > target &&
      hasNewImage(task.revision) &&
      mayHaveRun(task, draft.view.status(task)),
  );
  return hasRun || member?.isDone ? "database" : undefined;
}

/** A task that its node has not reported yet may be starting right now. */
export function mayHaveRun(task: Task, status: TaskStatus | undefined): boolean {
  if (status === undefined) return !wasNotStarted(task);
  // Each failed start counts as a restart.
  const { startFailures = 0, restarts } = status;
  return startFailures === 0 || restarts > startFailures;
}
