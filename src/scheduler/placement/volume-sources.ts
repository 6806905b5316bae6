import { serviceKey } from "../../lib/index.ts";
import { volumeSourcesOf } from "../../model/spec/index.ts";
import { type Service, type Task, volumeSourceTasks } from "../../model/state/index.ts";
import type { SchedulerView } from "../scheduler-view.ts";
import type { PlacementRequest } from "./placement-request.ts";
import type { StorageConstraint } from "./storage-search.ts";

/** A task with `volumes_from` needs a node that has a task of each source. */
export function volumeSourceConstraints(
  { state }: SchedulerView,
  { service: { spec }, template }: PlacementRequest,
): StorageConstraint[] {
  return volumeSourcesOf(template).map(({ service }) => ({
    nodes: [
      ...new Set(volumeSourceTasks(state, spec.namespace, service).map(({ nodeId }) => nodeId)),
    ],
    why: `volumes_from needs a task of ${service} on the same node`,
  }));
}

/** Whether a source of a task has moved to other nodes, so that they no longer share volumes. */
export function isApartFromSource(view: SchedulerView, service: Service, task: Task): boolean {
  return volumeSourcesOf(service.templates.get(task.revision) ?? {}).some((source) => {
    const state = view.stateFor(serviceKey(service.spec.namespace, source.service));
    const tasks = volumeSourceTasks(state, service.spec.namespace, source.service);
    return tasks.length > 0 && tasks.every(({ nodeId }) => nodeId !== task.nodeId);
  });
}
