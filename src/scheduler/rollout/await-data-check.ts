// Keeps a database running until its node has found that the new version can use the files.
// See docs/design/scheduling.md#updates-of-a-database.

import { findPendingStart } from "../../model/state/databases/database-start.ts";
import {
  type DataCheck,
  imagesToPrefetch,
  maxDataChecks,
  maxImagePrefetches,
  type Service,
  type Task,
} from "../../model/state/index.ts";
import { explainDataCheck, type PendingReplica } from "../explain/pending.ts";
import type { SchedulerView } from "../scheduler-view.ts";
import type { SlotState } from "../slots.ts";

/** Nodes of release 0.6 report no checks. */
const dataChecksMinVersion = 11;

export function findAwaitedDataCheck(
  view: SchedulerView,
  service: Service,
  slot: SlotState,
): PendingReplica | undefined {
  for (const { task } of slot.leaving) {
    if (findPendingStart(view.state, task)?.revision !== service.revision) continue;
    const check = findCheck(view, task, service.revision);
    const mustWait = check === undefined ? willCheck(view, task) : check.refusal !== undefined;
    if (mustWait) return explainDataCheck(slot, view.nodeNameOf(task), check?.refusal);
  }
  return undefined;
}

/** Whether a task's node has found that its successor cannot use the files. */
export function isDataRefused(view: SchedulerView, task: Task): boolean {
  const start = findPendingStart(view.state, task);
  return start !== undefined && findCheck(view, task, start.revision)?.refusal !== undefined;
}

function findCheck(view: SchedulerView, task: Task, revision: number): DataCheck | undefined {
  const checks = view.report(task.nodeId)?.dataChecks;
  return checks?.find((check) => check.taskId === task.id && check.revision === revision);
}

/** Whether a result is to be expected. Without one, the check before the start still applies. */
function willCheck(view: SchedulerView, task: Task): boolean {
  const report = view.report(task.nodeId);
  if (report === undefined || report.isEngineSilent || !view.isAlive(task.nodeId)) return false;
  const { rules = 0, images = [], dataChecks = [] } = report;
  if (rules < dataChecksMinVersion) return false;
  // A full list may be incomplete.
  if (dataChecks.length >= maxDataChecks || images.length >= maxImagePrefetches) return false;
  const needed = imagesToPrefetch(view.state, task, view.status(task));
  return !images.some(({ image, failures }) => failures > 0 && needed.includes(image));
}
