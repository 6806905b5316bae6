import { serviceKey } from "../../../lib/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";

/**
 * The tasks whose volumes `volumes_from` may take from a service, the preferred one first. Of a job,
 * only the latest run counts, and a task that has a successor does not.
 */
export function volumeSourceTasks(
  state: ClusterState,
  namespace: string,
  service: string,
): readonly Task[] {
  const tasks = tasksOf(state, serviceKey(namespace, service)).filter(
    ({ desired }) => desired === "running",
  );
  const latestRun = Math.max(...tasks.map(({ run = 0 }) => run));
  const replaced = new Set(tasks.map(({ replaces }) => replaces));
  return tasks
    .filter(({ id, run = 0 }) => run === latestRun && !replaced.has(id))
    .sort((a, b) => b.revision - a.revision || a.slot - b.slot || b.createdAtMs - a.createdAtMs);
}
