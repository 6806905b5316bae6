// The order in which tasks stop: a service outlasts those that depend on it.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { drainTimeMs, type ServiceSpec, stopTimeMs } from "../../spec/index.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  serviceKeyOf,
  templateOf,
} from "../cluster-state.ts";
import { isScaledToZero } from "../scaling.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { isShuttingDown, isVacating } from "./shutdown.ts";

function listDirectDependencies({ namespace, dependsOn = [] }: ServiceSpec): readonly ServiceKey[] {
  return dependsOn.map(({ service }) => serviceKey(namespace, service));
}

const servicesByDependency = groupIndex(
  ({ spec }: Service) => listDirectDependencies(spec),
  (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
);
const removedTasksByDependency = groupIndex(
  ({ stopsBefore }: Task) => stopsBefore?.services ?? [],
  (a, b) => compareText(a.id, b.id),
);

/** The services that `key` needs, directly or through others, also after its removal. */
export function findDependencies(state: ClusterState, key: ServiceKey): ReadonlySet<ServiceKey> {
  return findReachable(key, (each) => {
    const spec = state.services.get(each)?.spec;
    const recorded = tasksOf(state, each).flatMap((task) => task.stopsBefore?.services ?? []);
    return spec === undefined ? recorded : [...listDirectDependencies(spec), ...recorded];
  });
}

/** The services that stop before `key`. Those of a cycle stop together, and are left out. */
export function findDependents(state: ClusterState, key: ServiceKey): ReadonlySet<ServiceKey> {
  const dependents = findReachable(key, (each) => {
    const deployed = servicesByDependency(state.services).get(each) ?? [];
    const removed = removedTasksByDependency(state.tasks).get(each) ?? [];
    return [...deployed.map(({ spec }) => serviceKeyOf(spec)), ...removed.map((t) => t.service)];
  });
  return dependents.size === 0 ? dependents : dependents.difference(findDependencies(state, key));
}

function findReachable(
  start: ServiceKey,
  listNext: (key: ServiceKey) => readonly ServiceKey[],
): ReadonlySet<ServiceKey> {
  const found = new Set(listNext(start));
  // The loop also visits the keys that it adds.
  for (const key of found) for (const next of listNext(key)) found.add(next);
  return found;
}

/**
 * The tasks that a stopping task has to outlast: those of its dependents that stop too. Some may
 * have ended already. `isSuspending` says that the task's host is stopping all its containers.
 */
export function listLeavingDependents(
  state: ClusterState,
  task: Task,
  { isSuspending = false } = {},
): readonly Task[] {
  if (task.desired === "running" && !isSuspending) return [];
  const dependents = findDependents(state, task.service);
  if (dependents.size === 0) return [];
  const isNodeVacating = isVacating(state.nodes.get(task.nodeId));
  if (!isSuspending && !isNodeVacating && staysAvailable(state, task.service)) return [];

  const isLeaving = (other: Task) => {
    // The scheduler may need several passes to stop the tasks of stopped services.
    if (other.desired === "stopped" || state.services.get(other.service)?.spec.isStopped)
      return true;
    const isLocal = other.nodeId === task.nodeId;
    if (isSuspending) return isLocal || isShuttingDown(state.nodes.get(other.nodeId));
    return isLocal && isNodeVacating && hasSuccessor(state, other);
  };
  return [...dependents].flatMap((key) => tasksOf(state, key).filter(isLeaving));
}

/** Whether another task takes new connections, or a connection starts one. */
function staysAvailable(state: ClusterState, key: ServiceKey): boolean {
  const service = state.services.get(key);
  if (service === undefined || service.spec.isStopped) return false;
  return isScaledToZero(service) || tasksOf(state, key).some((task) => task.desired === "running");
}

function hasSuccessor(state: ClusterState, { id, service }: Task): boolean {
  return tasksOf(state, service).some((task) => task.replaces === id && task.desired === "running");
}

/** The longest time for which a task drains and stops. */
function leaveTimeMs(state: ClusterState, task: Task): number {
  if (task.stopsBefore !== undefined) return task.stopsBefore.withinMs;
  const template = templateOf(state, task);
  return template === undefined ? 0 : drainTimeMs(template) + stopTimeMs(template);
}

/** The longest time for all of them: services may stop in turn, and the tasks of each together. */
export function sumLeaveTimesMs(state: ClusterState, tasks: readonly Task[]): number {
  let sumMs = 0;
  for (const own of Map.groupBy(tasks, ({ service }) => service).values())
    sumMs += Math.max(...own.map((task) => leaveTimeMs(state, task)));
  return sumMs;
}

/** What a task has to record before its service is removed. Undefined without dependencies. */
export function recordStopOrder(state: ClusterState, task: Task): Task["stopsBefore"] {
  if (task.held !== undefined) return undefined;
  const services = [...findDependencies(state, task.service)].sort(compareText);
  return services.length === 0 ? undefined : { services, withinMs: leaveTimeMs(state, task) };
}
