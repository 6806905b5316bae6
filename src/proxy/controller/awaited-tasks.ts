// Determines which route confirmations a rollout or a drain waits for.

import type { ServiceKey, TaskId } from "../../lib/index.ts";
import { filterIndex } from "../../lib/map-index.ts";
import {
  type ClusterState,
  isServing,
  maxAwaitedTasks,
  memberStatus,
  type NodeReport,
  type Observations,
  statusOf,
  stoppedTasks,
  type Task,
  tasksByService,
} from "../../model/state/index.ts";
import { findUndecidedMove } from "../../model/state/scheduling/moves.ts";

/**
 * Lists the new tasks of rollouts and moves that this node has not seen serving. The leader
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

type Confirmation = Pick<NodeReport, "routesIndex" | "awaited">;

/** Whether a drain or a rollout depends on the difference between two of a node's confirmations. */
export function isConfirmationAwaited(
  state: ClusterState,
  next: Confirmation,
  last: Confirmation,
): boolean {
  const isNewlyDropped = ({ stoppedAtIndex = 0 }: Task) =>
    last.routesIndex < stoppedAtIndex && stoppedAtIndex <= next.routesIndex;
  return (
    stoppedTasks(state).values().some(isNewlyDropped) ||
    (last.awaited ?? []).some((id) => !next.awaited?.includes(id)) ||
    listNewRolloutTasks(state).some((task) => confirms(next, task) !== confirms(last, task))
  );
}

function confirms({ routesIndex, awaited = [] }: Confirmation, task: Task): boolean {
  const mayBeAwaited = awaited.length >= maxAwaitedTasks || awaited.includes(task.id);
  return routesIndex >= (task.createdAtIndex ?? 0) && !mayBeAwaited;
}

const isReplica = (task: Task) => task.run === undefined && task.desired !== "stopped";

const withMixedRevisions = filterIndex<ServiceKey, readonly Task[]>(
  (tasks) => new Set(tasks.filter(isReplica).map(({ revision }) => revision)).size > 1,
);

function* listNewRolloutTasks(state: ClusterState): Generator<Task> {
  const move = findUndecidedMove(state);
  if (move) yield move.successor;
  for (const [key, tasks] of withMixedRevisions(tasksByService(state))) {
    const revision = state.services.get(key)?.revision;
    yield* tasks.filter((task) => isReplica(task) && task.revision === revision);
  }
}
