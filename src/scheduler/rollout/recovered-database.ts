// The failed update of a database pauses, since it cannot go back. It may only have been slow.

import type { ServiceKey } from "../../lib/index.ts";
import { clusterVersionOf } from "../../model/state/fsm/cluster-version.ts";
import { activeRolloutSpec, type Service } from "../../model/state/index.ts";
import { keepsNewData } from "../../model/state/releases/database-revision.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { hasRestarted, isEstablished } from "./update-monitor.ts";

/** The rules of 0.6 would count the earlier failures again. */
const resumeMinVersion = 11;
/** A database that has crashed may do so again, each time it has replayed its log. */
const afterCrashMs = 60_000;

/** Resumes the update once every task serves with the new version. Returns whether it did. */
export function resumeRecoveredDatabase(draft: PlanDraft, key: ServiceKey, service: Service) {
  const { failureAction, monitorMs } = activeRolloutSpec(service);
  const isPausedForData = failureAction === "rollback" && keepsNewData(service.spec);
  if (service.pauseCause !== "failed" || !isPausedForData) return false;
  if (clusterVersionOf(draft.view.state) < resumeMinVersion) return false;
  const tasks = draft.runningTasks(key);
  const hasCrashed =
    tasks.some((task) => hasRestarted(draft, service, task)) ||
    draft.stoppedTasks(key).some(({ revision }) => revision === service.revision);
  const forMs = Math.max(monitorMs, hasCrashed ? afterCrashMs : 0);
  const hasRecovered =
    tasks.length > 0 &&
    tasks.every((task) => isUpToDate(service, task.revision) && isEstablished(draft, task, forMs));
  if (hasRecovered) draft.setRollout(key, "normal");
  return hasRecovered;
}
