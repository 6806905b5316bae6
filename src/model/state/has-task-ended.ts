import { type Observations, statusOf } from "./observations.ts";
import type { Task } from "./task.ts";

/** Whether a task's node has confirmed that it has no running container, and will start none. */
export function hasTaskEnded(observations: Observations, task: Task): boolean {
  const report = observations.reports.get(task.nodeId);
  if (report === undefined || report.isEngineSilent) return false;
  const hasAppliedStop =
    task.result !== undefined || report.appliedIndex >= (task.stoppedAtIndex ?? Infinity);
  return (
    hasAppliedStop &&
    ["completed", "failed", undefined].includes(statusOf(observations, task)?.phase)
  );
}
