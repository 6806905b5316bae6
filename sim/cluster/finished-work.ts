// Checks the services whose replicas complete.

import type { ServiceKey } from "../../src/lib/index.ts";
import { isCompletedReplica, listCompletedSlots } from "../../src/model/state/finished-work.ts";
import {
  type ClusterState,
  desiredReplicas,
  type Task,
  tasksOf,
} from "../../src/model/state/index.ts";
import { stopCodeOf } from "../../src/model/state/stored-reasons.ts";
import { isUpToDate } from "../../src/scheduler/scheduler-view.ts";

/** Counts the slots that have completed the current revision. */
export function countCompletedSlots(state: ClusterState, key: ServiceKey): number {
  const service = state.services.get(key);
  if (service === undefined) return 0;
  const completed = tasksOf(state, key).filter(
    (task) => isCompletedReplica(task) && isUpToDate(service, task.revision),
  );
  return new Set([...completed.map(({ slot }) => slot), ...listCompletedSlots(service)]).size;
}

/** Finds a service that has forgotten completed work which it still needs, and so would repeat it unasked. */
export function findForgottenCompletion(before: ClusterState, state: ClusterState) {
  for (const [key, service] of state.services) {
    if (service.spec.mayComplete === undefined || service.spec.isStopped) continue;
    if (before.services.get(key)?.revision !== service.revision) continue;
    const isRerun = (task: Task) =>
      stopCodeOf(task) === "runs_again" && (task.stoppedAtIndex ?? 0) > before.index;
    if (tasksOf(state, key).some(isRerun)) continue;
    const slots = tasksOf(state, key)
      .filter(({ desired }) => desired === "running")
      .map(({ slot }) => slot);
    const isFull = new Set(slots).size >= desiredReplicas(service);
    const wasScaledDown = isFull && slots.length < countRunning(before, key);
    const expected = Math.min(countCompletedSlots(before, key), desiredReplicas(service));
    if (countCompletedSlots(state, key) < expected && !wasScaledDown)
      return `${key} has forgotten a completed slot`;
  }
  return undefined;
}

function countRunning(state: ClusterState, key: ServiceKey): number {
  return tasksOf(state, key).filter(({ desired }) => desired === "running").length;
}
