// Plans a frontend's part of the route table. Its backends follow from its discovery entry.

import type { ServiceKey } from "../lib/index.ts";
import { redirectsToHttps, requiresHttps } from "../model/state/certificates/views.ts";
import { findFrontend, findFrontendPort } from "../model/state/frontends/frontend.ts";
import { routeToNode, serviceKeyOf, statusOf } from "../model/state/index.ts";
import { exposureOf } from "../model/state/network/exposure.ts";
import { findClients } from "../model/state/network/port-clients.ts";
import {
  externalClient,
  findDeniedDirection,
  ingressProxies,
  type Party,
} from "../model/state/policies/evaluate-policy.ts";
import { resolveTaskPolicy } from "../model/state/policies/task-policy.ts";
import {
  type ActiveRule,
  activeRules,
  backendKeyOf,
  rulesByBackend,
} from "../model/state/routes/active-rules.ts";
import { findServiceBackend } from "../model/state/routes/backends.ts";
import type { RouteTarget } from "../model/state/routes/route-record.ts";
import { usersSecretOf } from "../model/state/routes/users-secrets.ts";
import {
  type DiscoveryTask,
  findDestination,
  listEligibleTasks,
  planFrontendEntry,
  selectBestRanked,
  targetPortOf,
} from "./discovery/index.ts";
import {
  createBackendPlanner,
  planPortRoute,
  type RoutingInputs,
  type ServicePlan,
} from "./plan-routes.ts";
import { isRoutedPort } from "./route-names.ts";
import type { Backend, Balancing, Endpoint, HostRoute } from "./route-table.ts";

/** Like `planService`, for the key of a frontend. */
export function planFrontend(inputs: RoutingInputs, key: ServiceKey): ServicePlan | undefined {
  const frontend = findFrontend(inputs.state, key);
  const rules = rulesByBackend(activeRules(inputs.state)).get(key) ?? [];
  const hostRoutes = rules.flatMap((rule) => planHostRoutes(inputs, key, rule));
  if (frontend === undefined)
    return rules.length > 0 ? { key, ports: [], hostRoutes, discovery: undefined } : undefined;
  const { record } = frontend;
  const discovery = planFrontendEntry(inputs, key);
  const ports = exposureOf(inputs.state, key)
    .ports.filter(({ port }) => isRoutedPort(port))
    .map((exposed) => {
      const { port } = exposed;
      const backend = planFrontendBackend(inputs, key, port.target, {
        clients: [externalClient],
        affinity: record.isSticky && "address",
      });
      const isClosed = backend.endpoints.every(({ taskId }) =>
        discovery?.tasks.find(({ id }) => id === taskId)?.closed?.includes(port.target),
      );
      return {
        ...planPortRoute(port, backend, findClients(inputs, exposed)),
        ...(isClosed && { isClosed }),
      };
    });
  return { key, ports, hostRoutes, discovery };
}

/** Plans those targets of a rule that lead to this frontend. */
function planHostRoutes(
  inputs: RoutingInputs,
  key: ServiceKey,
  rule: ActiveRule,
): readonly HostRoute[] {
  const { state, nowMs } = inputs;
  const { host, path, isExact, https } = rule;
  const secret = usersSecretOf(rule);
  const users = secret && inputs.routeUsers?.get(secret.id);
  return rule.targets.flatMap((target, targetIndex) => {
    if (backendKeyOf(rule, target) !== key) return [];
    const options = users ? { ...target.options, users } : target.options;
    return {
      host,
      path,
      targetIndex,
      backend: {
        ...planTargetBackend(inputs, key, target),
        ...(options?.isH2c && { isH2c: true }),
      },
      ...(isExact && { isExact }),
      ...(options && { options }),
      ...(https?.mode === "off" && { hasNoTls: true }),
      ...(requiresHttps({ ...rule, options }) && { requiresHttps: true }),
      ...(nowMs !== undefined &&
        redirectsToHttps(state, rule, nowMs) && { redirectsToHttps: true }),
    };
  });
}

function planTargetBackend(
  inputs: RoutingInputs,
  key: ServiceKey,
  { backend, options }: RouteTarget,
): Backend {
  if (backend === undefined) return { service: key, endpoints: [] };
  const affinity = options?.isSticky && "cookie";
  const service = findServiceBackend(inputs.state, key);
  return service && typeof backend.port === "number"
    ? createBackendPlanner(inputs, serviceKeyOf(service.spec), service)(backend.port, affinity)
    : planFrontendBackend(inputs, key, backend.port, { clients: ingressProxies, affinity });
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
