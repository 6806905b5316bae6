import type { TaskId } from "../../lib/index.ts";
import {
  type ClusterState,
  isServing,
  maxAwaitedTasks,
  memberStatus,
  type Observations,
  type Service,
  statusOf,
  type Task,
} from "../../model/state/index.ts";

/**
 * Lists the new tasks of rollouts in progress that this node has not seen serving. The leader
 * relies on a new task only once no node awaits it.
 */
export function listAwaitedTasks(
  state: ClusterState,
  observations: Observations,
): readonly TaskId[] {
  const awaited: TaskId[] = [];
  for (const task of listNewRolloutTasks(state)) {
    const status = statusOf(observations, task);
    const member = memberStatus(observations, task.nodeId);
    const isReachable = member === "alive" || member === "suspect";
    if (status !== undefined && isServing(status) && isReachable) continue;
    awaited.push(task.id);
    if (awaited.length >= maxAwaitedTasks) break;
  }
  return awaited;
}

/** Whether the leader is waiting for this node to acknowledge a new task. */
export function hasUnacknowledgedTasks(state: ClusterState, routesIndex: number): boolean {
  for (const task of listNewRolloutTasks(state)) {
    if ((task.createdAtIndex ?? 0) > routesIndex) return true;
  }
  return false;
}

function* listNewRolloutTasks(state: ClusterState): Iterable<Task> {
  const rolling = new Map<Service, Task[]>();
  const outdated = new Set<Service>();
  for (const task of state.tasks.values()) {
    const service = state.services.get(task.service);
    if (service === undefined || task.run !== undefined || task.desired === "stopped") continue;
    if (task.revision !== service.revision) outdated.add(service);
    else if (!rolling.get(service)?.push(task)) rolling.set(service, [task]);
  }
  for (const service of outdated) yield* rolling.get(service) ?? [];
}
