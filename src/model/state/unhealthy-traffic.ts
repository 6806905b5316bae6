// Decides whether a task that fails its health check still gets traffic, as it does under Compose.

import type { ClusterState } from "./cluster-state.ts";
import { areRevisionsEquivalent } from "./revision-equivalence.ts";
import type { Task, TaskStatus } from "./task.ts";
import { tasksOf } from "./task-indexes.ts";

/**
 * - `full`: as much as a healthy task.
 * - `fallback`: only if the service has no better task.
 */
export type UnhealthyTraffic = "full" | "fallback";

/** Undefined if the task is not unhealthy, or gets no traffic for that reason. */
export function findUnhealthyTraffic(
  state: ClusterState,
  task: Task,
  status: TaskStatus,
): UnhealthyTraffic | undefined {
  if (status.phase !== "running" || status.health !== "unhealthy") return undefined;
  const service = state.services.get(task.service);
  if (service?.spec.onlyReportsHealth !== true) return undefined;
  // A container whose hook has failed is about to be stopped.
  if (status.reason === "hook_failed") return undefined;
  if (service.templates.get(task.revision)?.healthCheck?.keepUnhealthy) return undefined;
  // A slow start or a broken update must not take requests from the tasks that work.
  const isUpdating = tasksOf(state, task.service).some(
    ({ desired, revision }) =>
      desired === "running" && !areRevisionsEquivalent(service, revision, task.revision),
  );
  return status.isInStartGrace || isUpdating ? "fallback" : "full";
}
