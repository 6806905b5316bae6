// Decides whether a proxy may send connections to the tasks of a service.

import type { ServiceKey } from "../../../lib/index.ts";
import type { ClusterView } from "../cluster-view.ts";
import { listCandidateFrontends } from "../frontends/select-pods.ts";
import { type Observations, statusOf } from "../observations.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";

/**
 * Whether the service has a route, a published port or a frontend, or a task that listens. Any host
 * may connect to a listening port. If not, its tasks are in no route table as targets, so drains
 * and rollouts need no confirmation from the proxies. In doubt, the result is true.
 */
export function takesConnections({ state, observations }: ClusterView, key: ServiceKey): boolean {
  const spec = state.services.get(key)?.spec;
  if (spec === undefined) return true;
  return (
    spec.ports.length > 0 ||
    spec.ingress.length > 0 ||
    spec.template.hostPorts.length > 0 ||
    spec.autoscale?.min === 0 ||
    listCandidateFrontends(state, key).length > 0 ||
    tasksOf(state, key).some((task) => mayListen(observations, task))
  );
}

/** Returns {@link takesConnections} for one view, which examines each service only once. */
export function createConnectionTest(view: ClusterView): (key: ServiceKey) => boolean {
  const results = new Map<ServiceKey, boolean>();
  return (key) => results.getOrInsertComputed(key, () => takesConnections(view, key));
}

function mayListen(observations: Observations, task: Task): boolean {
  // Until a node has reported, a proxy keeps the routes to it that an earlier daemon has planned.
  if (!observations.reports.has(task.nodeId)) return true;
  const status = statusOf(observations, task);
  if (status === undefined) return false;
  const { endpoints, network } = status;
  if (endpoints.length > 0) return true;
  return network !== undefined && network.tcp.length + network.udp.length > 0;
}
