// Decides whether the cluster may put a service back on its previous revision by itself.

import type { ReleaseException } from "../../model/reasons/release-codes.ts";
import { isDatabase } from "../../model/spec/database.ts";
import { templatesBefore } from "../../model/state/fsm/apply-rollback.ts";
import {
  activeRolloutSpec,
  imagesOf,
  type Service,
  serviceKeyOf,
  type Task,
} from "../../model/state/index.ts";
import type { ReleaseMember } from "../../model/state/releases/release.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { wasNotStarted } from "../stop-reasons.ts";

export function findRollbackObstacle(
  draft: PlanDraft,
  service: Service,
  member?: ReleaseMember,
): ReleaseException | undefined {
  if (activeRolloutSpec(service).failureAction !== "rollback") return "failure_action";
  if (service.spec.rollsBackDatabase) return undefined;
  const previous = member ? member.previous : templatesBefore(service)[0]?.[0];
  const old = previous === undefined ? undefined : service.templates.get(previous);
  const { template } = service.spec;
  if (previous === undefined || old === undefined || !isDatabase(template)) return undefined;
  if (imagesOf(template).isSubsetOf(imagesOf(old))) return undefined;
  const tasks = draft.view.committedTasks(serviceKeyOf(service.spec));
  const hasRun = tasks.some((task) => task.revision > previous && mayHaveRun(draft, task));
  return hasRun || member?.isDone ? "database" : undefined;
}

/** A task that its node has not reported yet may be starting right now. */
function mayHaveRun({ view }: PlanDraft, task: Task): boolean {
  const status = view.status(task);
  if (status === undefined) return !wasNotStarted(task);
  // Each failed start counts as a restart.
  const { startFailures = 0, restarts } = status;
  return startFailures === 0 || restarts > startFailures;
}
