// Decides which tasks a log request reads, among those in the state and those with saved logs.

import { type ClusterState, type Observations, statusOf } from "../../model/state/index.ts";
import { type LoggedTask, toLoggedTask } from "./saved/log-origin.ts";
import type { SavedLog } from "./saved/saved-log.ts";

export type TaskFilter = (task: LoggedTask) => boolean;

export function listCurrentTasks(state: ClusterState, isSelected: TaskFilter): LoggedTask[] {
  return [...state.tasks.values()].map((task) => toLoggedTask(state, task)).filter(isSelected);
}

/** Lists the tasks of saved logs that have left the state, each once. */
export function listPrunedTasks(state: ClusterState, logs: readonly SavedLog[]): LoggedTask[] {
  const tasks = new Map(logs.map(({ task }) => [task.id, task]));
  return [...tasks.values()].filter(({ id }) => !state.tasks.has(id));
}

/** The same for a task and its replacements. */
function replicaKey({ service, name }: LoggedTask): string {
  return `${service}/${name}`;
}

export function isRetired(state: ClusterState, { id }: LoggedTask): boolean {
  return state.tasks.get(id)?.desired !== "running";
}

/**
 * Selects for `previous`: each task that has restarted, and for the other replicas the last task
 * that was retired. A service without such a task keeps all its tasks.
 */
export function selectPreviousTasks(
  state: ClusterState,
  observations: Observations,
  tasks: readonly LoggedTask[],
): { readonly retired: readonly LoggedTask[]; readonly current: readonly LoggedTask[] } {
  const hasRestarted = ({ id }: LoggedTask) => {
    const task = state.tasks.get(id);
    return ((task && statusOf(observations, task)?.restarts) ?? 0) > 0;
  };
  const active = tasks.filter((task) => !isRetired(state, task));
  const restartedReplicas = new Set(active.filter(hasRestarted).map(replicaKey));
  const candidates = tasks
    // A job's last runs stay in the state. Those that have left it are older.
    .filter((task) => isRetired(state, task) && task.run === undefined)
    .filter((task) => !restartedReplicas.has(replicaKey(task)))
    .sort((a, b) => a.createdAtMs - b.createdAtMs);
  const retired = [...new Map(candidates.map((task) => [replicaKey(task), task])).values()];
  const replacedServices = new Set(retired.map(({ service }) => service));
  const current = active.filter(
    (task) => hasRestarted(task) || !replacedServices.has(task.service),
  );
  return { retired, current };
}
