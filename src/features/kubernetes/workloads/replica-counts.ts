// Counts the pods of a workload for its status.

import { isServingNow } from "../../../api/views/service-views.ts";
import {
  areRevisionsEquivalent,
  type Service,
  serviceKeyOf,
  statusOf,
  type Task,
  tasksOf,
} from "../../../model/state/index.ts";
import { listPendingSlots } from "../pods/pending-slots.ts";
import type { View } from "../resource.ts";
import { targetRevisionOf } from "./workload.ts";

/** The tasks that are neither terminating nor finished. */
export function activeTasks({ state }: View, { spec }: Service): readonly Task[] {
  return tasksOf(state, serviceKeyOf(spec)).filter(
    ({ desired, result }) => desired === "running" && !result,
  );
}

/** Undefined unless the task is ready. */
export function readySinceMs(view: View, task: Task): number | undefined {
  return isServingNow(view, task) ? statusOf(view.observations, task)?.sinceMs : undefined;
}

/** Counts the pods of all revisions, or of some. Those without a node count too. */
export function countReplicas(view: View, service: Service, revisions?: readonly number[]) {
  const isCounted = (revision: number) => revisions?.includes(revision) ?? true;
  const tasks = activeTasks(view, service).filter(({ revision }) => isCounted(revision));
  const counts = countTasks(view, service, tasks);
  const target = targetRevisionOf(service);
  const pending = isCounted(target) ? listPendingSlots(view, service).length : 0;
  return {
    ...counts,
    replicas: counts.replicas + pending,
    updatedReplicas: counts.updatedReplicas + (target === service.revision ? pending : 0),
  };
}

export function countTasks(view: View, service: Service, tasks: readonly Task[]) {
  const updated = [...Map.groupBy(tasks, ({ revision }) => revision)].flatMap(
    ([revision, group]) =>
      areRevisionsEquivalent(service, revision, service.revision) ? group : [],
  );
  const ready = tasks.flatMap((task) => readySinceMs(view, task) ?? []);
  const minReadyMs = service.spec.owner ? service.spec.update.monitorMs : 0;
  const isAvailable = (sinceMs: number) =>
    minReadyMs === 0 || sinceMs + minReadyMs <= (view.nowMs ?? 0);
  if (!ready.every(isAvailable)) view.recheck?.();
  return {
    replicas: tasks.length,
    updatedReplicas: updated.length,
    readyReplicas: ready.length,
    availableReplicas: ready.filter(isAvailable).length,
  };
}

/** Kubernetes omits most counts that are zero, and scripts test for the empty string. */
export function omitZeros<Counts extends Record<string, number>>(counts: Counts): Partial<Counts> {
  return Object.fromEntries(
    Object.entries(counts).filter(([, count]) => count > 0),
  ) as Partial<Counts>;
}
