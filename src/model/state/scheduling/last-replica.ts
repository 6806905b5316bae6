// A Compose service cannot have a disruption budget, so evictions treat one with several replicas as
// if it had `minAvailable: 1`.

import type { ClusterState } from "../cluster-state.ts";
import { desiredReplicas } from "../scaling.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";

/** The replicas of a task's service, of which one must stay ready. Empty if that does not apply. */
export function guardedReplicas(state: ClusterState, task: Task): readonly Task[] {
  const service = state.services.get(task.service);
  if (service === undefined || service.spec.template.sandbox) return [];
  // A single replica would block `kubectl drain` forever.
  if (desiredReplicas(service) < 2) return [];
  return tasksOf(state, task.service).filter(({ desired }) => desired === "running");
}

/** Says why a task may not be evicted, if it is the last ready replica. */
export function checkLastReplica(
  state: ClusterState,
  task: Task,
  isReady: (task: Task) => boolean,
): string | undefined {
  const ready = guardedReplicas(state, task).filter(isReady);
  const isLast = ready.length === 1 && ready[0]?.id === task.id;
  if (!isLast) return undefined;
  return `Cannot evict the last ready replica of ${task.service}. Wait until another is ready, or delete the pod.`;
}
