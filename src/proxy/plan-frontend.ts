// Plans a frontend's part of the route table. Its backends follow from its discovery entry.

import type { ServiceKey } from "../lib/index.ts";
import {
  findFrontend,
  findFrontendPort,
  listPublishedPorts,
} from "../model/state/frontends/frontend.ts";
import { routeToNode, statusOf } from "../model/state/index.ts";
import {
  type DiscoveryTask,
  findDestination,
  listEligibleTasks,
  planFrontendEntry,
  selectBestRanked,
  targetPortOf,
} from "./discovery/index.ts";
import { planPortRoute, type RoutingInputs, type ServicePlan } from "./plan-routes.ts";
import { isRoutedPort } from "./route-names.ts";
import type { Backend, Balancing, Endpoint } from "./route-table.ts";

/** Like `planService`, for the key of a frontend. */
export function planFrontend(inputs: RoutingInputs, key: ServiceKey): ServicePlan | undefined {
  const record = findFrontend(inputs.state, key)?.record;
  if (record === undefined) return undefined;
  const ports = listPublishedPorts(record)
    .filter(isRoutedPort)
    .map((port) =>
      planPortRoute(
        port,
        planFrontendBackend(inputs, key, port.target, record.isSticky && "address"),
      ),
    );
  return { key, ports, hostRoutes: [], discovery: planFrontendEntry(inputs, key) };
}

/** Plans the backend of a TCP port, given by number or name. It is empty if there is no such port. */
export function planFrontendBackend(
  inputs: RoutingInputs,
  key: ServiceKey,
  wanted: number | string,
  affinity?: Balancing["affinity"],
): Backend {
  const record = findFrontend(inputs.state, key)?.record;
  const found = record && findFrontendPort(record, wanted);
  const entry = found && planFrontendEntry(inputs, key);
  if (found === undefined || entry === undefined) return { service: key, endpoints: [] };
  const { port, appProtocol } = found;
  const tasks = listEligibleTasks(entry).filter((task) => targetPortOf(task, "tcp", port));
  const { tiers } = entry;
  return {
    service: key,
    ...(appProtocol === "h2c" && { isH2c: true }),
    endpoints: selectBestRanked(tasks).flatMap((task) => planEndpoint(inputs, task, port) ?? []),
    ...((tiers ?? affinity) && {
      balancing: { ...(tiers && { tiers }), ...(affinity && { affinity }) },
    }),
  };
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
