// Finds the dependencies of a service that are expected to come up, but are not up yet.

import { type NodeId, type ServiceKey, serviceKey } from "../lib/index.ts";
import { type DependencySpec, isJobMode, isSwitchedOff } from "../model/spec/index.ts";
import { hasEnded, listCompletedSlots } from "../model/state/finished-work.ts";
import {
  type ClusterState,
  isFinal,
  isScaledToZero,
  isServing,
  memberStatus,
  type Observations,
  type Service,
  serviceKeyOf,
  statusOf,
  type Task,
  type TaskStatus,
  tasksOf,
} from "../model/state/index.ts";
import { findDependencies } from "../model/state/scheduling/stop-order.ts";
import { stopCodeOf } from "../model/state/stored-reasons.ts";
import { listStorePeers } from "../model/state/volumes/store-members.ts";

type Cluster = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The statuses of this node's tasks, which are newer than its report. */
  readonly ownStatuses: readonly TaskStatus[];
};

export type UnreadyDependency = Pick<DependencySpec, "condition" | "isRequired"> & {
  readonly key: ServiceKey;
  readonly name: string;
  /** One of its tasks is on the way up, and has not failed on it. */
  readonly isStarting: boolean;
};

export function listUnreadyDependencies(cluster: Cluster, key: ServiceKey): UnreadyDependency[] {
  const { state } = cluster;
  // The members of a store may need each other to become healthy.
  const peers = new Set(listStorePeers(state, key).map(({ spec }) => serviceKeyOf(spec)));
  const unready: UnreadyDependency[] = [];
  const dependents = new Set([key]);
  // The loop also visits the keys that it adds.
  for (const dependent of dependents) {
    const { namespace = "", dependsOn = [] } = state.services.get(dependent)?.spec ?? {};
    for (const { service: name, condition, isRequired } of dependsOn) {
      const otherKey = serviceKey(namespace, name);
      const other = state.services.get(otherKey);
      if (other === undefined || peers.has(otherKey)) continue;
      // A migration does not run again, but an application may name its database only through it.
      if (condition === "completed" || hasDoneItsWork(state, other)) {
        dependents.add(otherKey);
        continue;
      }
      if (other.spec.isStopped || isSwitchedOff(other.spec) || isScaledToZero(other)) continue;
      const isInCycle = findDependencies(state, otherKey).has(key);
      if (isInCycle) continue;
      const statuses = listStatuses(cluster, otherKey);
      if (statuses.some((status) => meetsCondition(status, condition))) continue;
      const isStarting = statuses.some(isOnTheWayUp);
      unready.push({ key: otherKey, name, condition, isRequired, isStarting });
    }
  }
  return unready;
}

/** Whether a new task takes the place of one that was lost with its node or engine. */
export function replacesLostTask(cluster: Cluster, task: Task): boolean {
  const { state } = cluster;
  const replaced = task.replaces && state.tasks.get(task.replaces);
  if (replaced) return !isNodeUp(cluster, replaced.nodeId);
  // A fenced or global task is stopped before its slot is filled again.
  return tasksOf(state, task.service)
    .filter(({ slot, revision }) => slot === task.slot && revision === task.revision)
    .map(stopCodeOf)
    .some((code) => code === "node_lost" || code === "engine_lost");
}

function hasDoneItsWork(state: ClusterState, service: Service): boolean {
  if (isJobMode(service.spec.mode)) return true;
  return listCompletedSlots(service).length > 0 || hasEnded(state, service);
}

/** The last report of a node that is down may be from before its reboot, and does not count. */
function listStatuses(cluster: Cluster, key: ServiceKey): TaskStatus[] {
  const { self, state, observations, ownStatuses } = cluster;
  return tasksOf(state, key).flatMap((task) => {
    if (task.desired !== "running" || !isNodeUp(cluster, task.nodeId)) return [];
    if (task.nodeId === self) return ownStatuses.filter(({ taskId }) => taskId === task.id);
    return statusOf(observations, task) ?? [];
  });
}

function isNodeUp({ self, observations }: Cluster, node: NodeId): boolean {
  if (node === self) return true;
  if (memberStatus(observations, node) !== "alive") return false;
  return observations.reports.get(node)?.isEngineSilent !== true;
}

function meetsCondition(status: TaskStatus, condition: DependencySpec["condition"]): boolean {
  if (status.phase === "completed") return true;
  return condition === "healthy" ? isServing(status) : status.phase === "running";
}

function isOnTheWayUp(status: TaskStatus): boolean {
  const isBackingOff = status.retryAtMs !== undefined || status.startFailures !== undefined;
  if (isFinal(status) || isBackingOff) return false;
  return status.health !== "unhealthy" || status.isInStartGrace === true;
}
