// Finds tasks without walking all of them.

import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import { filterIndex, groupIndex } from "../../lib/map-index.ts";
import { pickEntries } from "../../lib/persistent-map.ts";
import { type ClusterState, compareText } from "./cluster-state.ts";
import type { Task } from "./task.ts";

type Tasks = Pick<ClusterState, "tasks">;

const noTasks: readonly Task[] = [];

const byService = groupIndex(
  (task: Task) => [task.service],
  (a, b) => a.slot - b.slot || compareText(a.id, b.id),
);
const byNode = groupIndex(
  (task: Task) => [task.nodeId],
  (a, b) => compareText(a.id, b.id),
);
const stopped = filterIndex<TaskId, Task>((task) => task.desired === "stopped");

/** Includes removed services that still have tasks. The order of the services is unspecified. */
export function tasksByService({ tasks }: Tasks): ReadonlyMap<ServiceKey, readonly Task[]> {
  return byService(tasks);
}

/** The order of the nodes is unspecified. */
export function tasksByNode({ tasks }: Tasks): ReadonlyMap<NodeId, readonly Task[]> {
  return byNode(tasks);
}

/** The tasks of one service, ordered by slot, then id. */
export function tasksOf(state: Tasks, service: ServiceKey): readonly Task[] {
  return tasksByService(state).get(service) ?? noTasks;
}

/** The tasks of one node, ordered by id. */
export function tasksOnNode(state: Tasks, node: NodeId): readonly Task[] {
  return tasksByNode(state).get(node) ?? noTasks;
}

/** The tasks whose desired state is `stopped`, in no particular order. */
export function stoppedTasks({ tasks }: Tasks): ReadonlyMap<TaskId, Task> {
  return stopped(tasks);
}

export function inCreationOrder(state: Tasks, tasks: readonly Task[]): readonly Task[] {
  const ids = tasks.map(({ id }) => id);
  return pickEntries(state.tasks, ids).map(([, task]) => task);
}
