import type { ClusterState, Service } from "./cluster-state.ts";
import type { Task } from "./task.ts";
import { tasksOf } from "./task-indexes.ts";

/** The service as if an earlier revision were its newest. */
export function atRevision(service: Service, revision = service.revision): Service {
  const template = service.templates.get(revision);
  if (template === undefined || revision === service.revision) return service;
  return { ...service, revision, spec: { ...service.spec, template } };
}

/** The service at the revision that a slot runs, or ran last. A held update does not count. */
export function atRevisionOfSlot(
  state: ClusterState,
  { service: key, slot }: Pick<Task, "service" | "slot">,
): Service | undefined {
  const service = state.services.get(key);
  const inSlot = tasksOf(state, key).filter((task) => task.slot === slot && !task.held);
  const current = inSlot.find(({ desired }) => desired === "running") ?? inSlot[0];
  return service && atRevision(service, current?.revision);
}
