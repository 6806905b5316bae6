// Plans the backends of a frontend's ports and routes, which follow from its discovery entry.

import type { ServiceKey } from "../lib/index.ts";
import { findFrontend, findFrontendPort } from "../model/state/frontends/frontend.ts";
import { routeToNode, serviceKeyOf, statusOf } from "../model/state/index.ts";
import {
  externalClient,
  findDeniedDirection,
  ingressProxies,
  type Party,
} from "../model/state/policies/evaluate-policy.ts";
import { resolveTaskPolicy } from "../model/state/policies/task-policy.ts";
import { findServiceBackend, type Route } from "../model/state/routes/backends.ts";
import {
  type DiscoveryService,
  type DiscoveryTask,
  findDestination,
  listEligibleTasks,
  planFrontendEntry,
  selectBestRanked,
  targetPortOf,
} from "./discovery/index.ts";
import { type Backends, createBackendPlanner, type RoutingInputs } from "./plan-routes.ts";
import type { Backend, Balancing, Endpoint } from "./route-table.ts";

export function createFrontendBackends(
  inputs: RoutingInputs,
  key: ServiceKey,
  discovery: DiscoveryService | undefined,
): Backends {
  return {
    planPort({ target }) {
      const backend = planFrontendBackend(inputs, key, target, {
        clients: [externalClient],
        affinity: findFrontend(inputs.state, key)?.record.isSticky && "address",
      });
      const isClosed = backend.endpoints.every(({ taskId }) =>
        discovery?.tasks.find(({ id }) => id === taskId)?.closed?.includes(target),
      );
      return { backend, ...(isClosed && { isClosed }) };
    },
    planRoute: (route) => ({
      ...planRouteBackend(inputs, key, route),
      ...(route.options?.isH2c && { isH2c: true }),
    }),
  };
}

function planRouteBackend(
  inputs: RoutingInputs,
  key: ServiceKey,
  { backendPort, options }: Route,
): Backend {
  if (backendPort === undefined) return { service: key, endpoints: [] };
  const affinity = options?.isSticky && "cookie";
  const service = findServiceBackend(inputs.state, key);
  return service && typeof backendPort === "number"
    ? createBackendPlanner(inputs, serviceKeyOf(service.spec), service)(backendPort, affinity)
    : planFrontendBackend(inputs, key, backendPort, { clients: ingressProxies, affinity });
}

type BackendUse = {
  /** What network policies take the traffic for. A pod must allow one of these. */
  readonly clients: readonly Party[];
  readonly affinity: Balancing["affinity"];
};

/** Plans the backend of a TCP port, given by number or name. It is empty if there is no such port. */
export function planFrontendBackend(
  inputs: RoutingInputs,
  key: ServiceKey,
  wanted: number | string,
  { clients, affinity }: BackendUse,
): Backend {
  const record = findFrontend(inputs.state, key)?.record;
  const found = record && findFrontendPort(record, wanted);
  const entry = found && planFrontendEntry(inputs, key);
  if (found === undefined || entry === undefined) return { service: key, endpoints: [] };
  const { port, appProtocol } = found;
  const tasks = listEligibleTasks(entry).filter((task) => {
    const target = targetPortOf(task, "tcp", port);
    const pod = inputs.state.tasks.get(task.id);
    if (target === undefined || pod === undefined) return false;
    const to = { policy: resolveTaskPolicy(inputs.state, pod) };
    return clients.some(
      (from) => !findDeniedDirection(from, to, { protocol: "tcp", port: target }),
    );
  });
  const { tiers } = entry;
  const affinityTimeoutMs = affinity === "address" ? record?.affinityTimeoutMs : undefined;
  return {
    service: key,
    ...(appProtocol === "h2c" && { isH2c: true }),
    endpoints: selectEndpointTasks(tasks, port).flatMap(
      (task) => planEndpoint(inputs, task, port) ?? [],
    ),
    ...((tiers ?? affinity) && {
      balancing: {
        ...(tiers && { tiers }),
        ...(affinity && { affinity }),
        ...(affinityTimeoutMs && { affinityTimeoutMs }),
      },
    }),
  };
}

/** Selects the best-ranked pods. If none of them listens, others that do take their place. */
function selectEndpointTasks(
  tasks: readonly DiscoveryTask[],
  port: number,
): readonly DiscoveryTask[] {
  const listens = ({ tcp }: DiscoveryTask) => tcp.includes(port);
  const best = selectBestRanked(tasks);
  return best.some(listens) || !tasks.some(listens)
    ? best
    : selectBestRanked(tasks.filter(listens));
}

function planEndpoint(
  inputs: RoutingInputs,
  task: DiscoveryTask,
  port: number,
): Endpoint | undefined {
  const endpoint = { taskId: task.id, target: targetPortOf(task, "tcp", port) ?? port };
  if (task.nodeId !== inputs.self) {
    const route = routeToNode(inputs, task.nodeId);
    return route && { ...endpoint, via: { kind: "node", ...route } };
  }
  const local =
    statusOf(inputs.observations, task)?.endpoints.find(
      ({ target }) => target === endpoint.target,
    ) ?? findDestination(task, "tcp", port);
  return local && { ...endpoint, via: { kind: "local", address: local.address, port: local.port } };
}
