// Keeps the work of finished replicas and jobs from running again without a deploy.
// See docs/design/scheduling.md#finished-work.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import { groupIndex } from "../../lib/map-index.ts";
import { editMap } from "../../lib/persistent-map.ts";
import { volumeSourcesOf } from "../spec/index.ts";
import { givesUp, restartsAfterSuccess } from "../spec/restart-rules.ts";
import { runsOncePerRevision } from "../spec/service-queries.ts";
import type { ServiceSpec } from "../spec/service-spec.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "./cluster-state.ts";
import { isWithheld } from "./migrations.ts";
import { areRevisionsEquivalent } from "./revision-equivalence.ts";
import { sameValue } from "./same-value.ts";
import { desiredReplicas } from "./scaling.ts";
import type { Task } from "./task.ts";
import { tasksOf } from "./task-indexes.ts";

const usersByVolumeSource = groupIndex(
  ({ spec }: Service) =>
    volumeSourcesOf(spec.template).map(({ service }) => serviceKey(spec.namespace, service)),
  (a, b) => compareText(a.spec.name, b.spec.name),
);

/** Whether a task of a long-running service has the committed result that it succeeded. */
export function isCompletedReplica({ run, desired, result }: Task): boolean {
  return run === undefined && desired === "running" && result?.outcome === "succeeded";
}

/**
 * Whether a replica has completed or given up, and so does not start on another node. A source of
 * `volumes_from` does, because its users need its container beside them.
 */
export function isFinishedReplica({ services }: Pick<ClusterState, "services">, task: Task) {
  const service = services.get(task.service);
  if (service === undefined || task.result === undefined || task.run !== undefined) return false;
  if (task.result.outcome === "failed")
    return givesUp(service.spec, service.templates.get(task.revision));
  return !usersByVolumeSource(services).has(task.service);
}

/** The slots that have completed, and that need no task although they have none. */
export function listCompletedSlots(service: Service): readonly number[] {
  const { spec, completedSlots } = service;
  if (completedSlots === undefined || restartsAfterSuccess(spec)) return [];
  return completedSlots.slice(0, desiredReplicas(service));
}

/** Records the slots of those tasks that have completed, before the tasks leave the state. */
export function recordCompletedSlots(
  state: Pick<ClusterState, "services">,
  tasks: readonly Task[],
): ClusterState["services"] {
  const services = editMap(state.services);
  for (const task of tasks.filter(isCompletedReplica)) {
    const service = services.get(task.service);
    if (service?.spec.mode.kind !== "replicated" || !isFinishedReplica(state, task)) continue;
    if (!areRevisionsEquivalent(service, task.revision, service.revision)) continue;
    const slots = new Set(service.completedSlots).add(task.slot);
    services.set(task.service, { ...service, completedSlots: [...slots].sort((a, b) => a - b) });
  }
  return services.finish();
}

/** Whether all replicas of a long-running service have completed its current revision. */
export function isServiceComplete(state: ClusterState, service: Service): boolean {
  const tasks = listCurrentTasks(state, serviceKeyOf(service.spec));
  const isComplete = (task: Task) =>
    isCompletedReplica(task) &&
    isFinishedReplica(state, task) &&
    areRevisionsEquivalent(service, task.revision, service.revision);
  const count = tasks.length + listCompletedSlots(service).length;
  return tasks.every(isComplete) && count >= Math.max(1, desiredReplicas(service));
}

/** Whether all replicas of a long-running service have completed, or have failed for good. */
export function hasEnded(state: ClusterState, service: Service): boolean {
  if (isServiceComplete(state, service)) return true;
  const tasks = listCurrentTasks(state, serviceKeyOf(service.spec));
  const hasFailed = tasks.some(({ result }) => result?.outcome === "failed");
  return hasFailed && tasks.every(({ result }) => result !== undefined);
}

function listCurrentTasks(state: ClusterState, key: ServiceKey): readonly Task[] {
  return tasksOf(state, key).filter(({ desired }) => desired === "running");
}

/** A hook is part of the start of its service, and runs whenever that gets new containers. */
export function isOneOffJob(spec: ServiceSpec): boolean {
  return runsOncePerRevision(spec) && spec.hook === undefined;
}

/** Whether a job or a service has nothing left to do for its current revision. */
export function hasFinished(state: ClusterState, service: Service): boolean {
  const { spec, runs = [], revision } = service;
  if (!isOneOffJob(spec)) return isServiceComplete(state, service);
  if (runs.some((run) => run.state === "active")) return false;
  return isWithheld(service) || runs.some((run) => run.revision === revision);
}

/**
 * Gives finished work other versions of its secrets and configs, for its next run. A new revision
 * would start that run.
 */
export function amendFinished(service: Service, spec: ServiceSpec): Service {
  const templates = editMap(service.templates);
  for (const [revision, template] of service.templates) {
    if (sameValue(template, service.spec.template)) templates.set(revision, spec.template);
  }
  return { ...service, spec, templates: templates.finish() };
}
