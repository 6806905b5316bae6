// Computes a node's route table from desired and observed state.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import {
  formatBindAddress,
  isHttpPort,
  type PortSpec,
  type ServiceSpec,
} from "../model/spec/index.ts";
import {
  activeRolloutSpec,
  areRevisionsEquivalent,
  availabilityOf,
  type ClusterState,
  compareText,
  getsTraffic,
  isServing,
  type NodeAvailability,
  nodeAvailabilities,
  type Observations,
  routeToNode,
  splitAddress,
  statusOf,
  type Task,
  templateOf,
} from "../model/state/index.ts";
import { planDiscovery, planLocalityTiers } from "./discovery/index.ts";
import { createNoTlsPredicate, findHttpsPortHolder } from "./plan-https.ts";
import { planMetering } from "./plan-metering.ts";
import { isRelayedPort, isRoutedPort } from "./route-names.ts";
import {
  type Backend,
  type Balancing,
  type Endpoint,
  type HostRoute,
  listRoutedPorts,
  type RoutePlan,
  type ScopedPort,
} from "./route-table.ts";

export type RoutingInputs = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The node whose proxy the table is for. */
  readonly self: NodeId;
  /** The node's ingress HTTP port. */
  readonly httpPort?: number | undefined;
  readonly httpsPort?: number | undefined;
  /**
   * The plan that the proxy was serving when this daemon started. It supplies the replicas of nodes
   * that have not reported since then.
   */
  readonly previous?: RoutePlan | undefined;
  /** The `dns` setting of the node's container engine. */
  readonly dnsServers?: readonly string[] | undefined;
};

/** A serving replica and the reachability of its node. */
type Candidate = {
  readonly endpoint: Endpoint;
  readonly reachability: NodeAvailability;
  /** Whether its revision currently receives no traffic. */
  readonly isStandby: boolean;
};

/**
 * Plans the routes of one node's proxy. The result is deterministic: services are sorted by key and
 * endpoints by task id.
 */
export function planRoutes(inputs: RoutingInputs): RoutePlan {
  const candidates = groupCandidatesByService(inputs);
  const ports = new Map<string, ScopedPort>();
  const hostRoutes = new Map<string, HostRoute>();
  const hasNoTls = createNoTlsPredicate(inputs.state, inputs.httpsPort);
  const services = [...inputs.state.services].sort(([a], [b]) => compareText(a, b));
  for (const [service, { spec }] of services) {
    const byTarget = Map.groupBy(candidates.get(service) ?? [], ({ endpoint }) => endpoint.target);
    const planBackend = (target: number, affinity: Balancing["affinity"]): Backend => {
      const endpoints = selectEndpoints(byTarget.get(target) ?? []);
      const protocol = usesH2c(spec, target) && { isH2c: true };
      return withBalancing({ service, ...protocol, endpoints }, inputs, affinity);
    };
    for (const port of spec.ports.filter(isRoutedPort)) {
      const route = planPortRoute(port, planBackend(port.target, port.isSticky && "address"));
      const key = formatBindAddress(route.address, route.port);
      // The cluster rejects duplicate claims. If one exists anyway, all nodes pick the same winner.
      if (!ports.has(key)) ports.set(key, route);
    }
    for (const rule of spec.ingress) {
      const { host, path, port, options } = rule;
      const plain = hasNoTls(service, rule) && { hasNoTls: true };
      const key = `${host}${path} ${options?.weight === undefined ? "" : service}`;
      const backend = planBackend(port, options?.isSticky && "cookie");
      if (!hostRoutes.has(key))
        hostRoutes.set(key, { host, path, backend, ...plain, ...(options && { options }) });
    }
  }
  const sorted = [...ports.values()].sort((a, b) => a.port - b.port);
  const narrowPorts = [
    ...sorted.filter(({ address }) => address),
    ...planHostModeHttpPorts(inputs),
  ];
  const names = planDiscovery({ ...inputs, previous: inputs.previous?.names });
  const holder =
    inputs.httpsPort && findHttpsPortHolder(inputs.state, inputs.self, inputs.httpsPort);
  return {
    stateIndex: inputs.state.index,
    publishedPorts: sorted.filter(({ address }) => address === undefined),
    ...(narrowPorts.length > 0 && { narrowPorts }),
    hostRoutes: inheritBasicAuth([...hostRoutes.values()]).toSorted(
      (a, b) => compareText(a.host, b.host) || compareText(a.path, b.path),
    ),
    ...(holder && { httpsPortHolder: holder }),
    local: listLocalEndpoints(inputs),
    silentNodes: listSilentNodes(inputs),
    ...planRemovals(inputs),
    ...planMetering(inputs.state),
    ...(names && { names }),
  };
}

/** Declaring h2c on one port or ingress rule applies to every route to that container port. */
function usesH2c({ ports, ingress }: ServiceSpec, target: number): boolean {
  return (
    ports.some((port) => port.isH2c && port.target === target) ||
    ingress.some(({ port, options }) => options?.isH2c && port === target)
  );
}

function planPortRoute(port: PortSpec, backend: Backend): ScopedPort {
  const { published = 0, address, proxyProtocol, appProtocol, isH2c } = port;
  return {
    port: published,
    ...(address && { address }),
    appProtocol: isRelayedPort(port) ? "tcp" : appProtocol,
    ...(proxyProtocol && { proxyProtocol }),
    ...(isH2c && !proxyProtocol && { readsHttp2: true }),
    backend,
  };
}

/**
 * Routes the HTTP port to local tasks that publish it in `host` mode: the engine cannot bind it.
 */
function planHostModeHttpPorts(inputs: RoutingInputs): readonly ScopedPort[] {
  const { state, self, httpPort } = inputs;
  const isLocal = ({ nodeId, desired, result }: Task) =>
    nodeId === self && desired === "running" && result === undefined;
  return selectSortedTasks(state.tasks, isLocal).flatMap((task) =>
    (templateOf(state, task)?.hostPorts ?? [])
      .filter((port) => isHttpPort(port, httpPort))
      .map((port) => {
        const endpoints = listCandidates(task, inputs, collectPreviousEndpoints(inputs))
          .map(({ endpoint }) => endpoint)
          .filter(({ target }) => target === port.target);
        return planPortRoute(port, { service: task.service, endpoints });
      }),
  );
}

function groupCandidatesByService(
  inputs: RoutingInputs,
): ReadonlyMap<ServiceKey, readonly Candidate[]> {
  const byService = new Map<ServiceKey, Candidate[]>();
  const previous = collectPreviousEndpoints(inputs);
  const isRouted = ({ service }: Task): boolean => {
    const spec = inputs.state.services.get(service)?.spec;
    return spec !== undefined && spec.ports.length + spec.ingress.length > 0;
  };
  for (const task of selectSortedTasks(inputs.state.tasks, isRouted)) {
    const candidates = listCandidates(task, inputs, previous);
    const others = byService.get(task.service);
    if (others === undefined) byService.set(task.service, [...candidates]);
    else others.push(...candidates);
  }
  return byService;
}

/** Collects the previous plan's endpoints on nodes that have not reported yet. */
function collectPreviousEndpoints({
  previous,
  state,
  observations,
}: RoutingInputs): ReadonlyMap<TaskId, ReadonlyMap<number, Endpoint>> {
  const endpoints = new Map<TaskId, Map<number, Endpoint>>();
  if (previous === undefined) return endpoints;
  for (const { backend } of [...listRoutedPorts(previous), ...previous.hostRoutes]) {
    for (const endpoint of backend.endpoints) {
      const node = state.tasks.get(endpoint.taskId)?.nodeId;
      if (node === undefined || observations.reports.has(node)) continue;
      const byTarget = endpoints.get(endpoint.taskId) ?? new Map<number, Endpoint>();
      endpoints.set(endpoint.taskId, byTarget.set(endpoint.target, endpoint));
    }
  }
  return endpoints;
}

function listCandidates(
  task: Task,
  { state, observations, self }: RoutingInputs,
  previous: ReturnType<typeof collectPreviousEndpoints>,
): readonly Candidate[] {
  if (task.desired !== "running") return [];
  const service = state.services.get(task.service);
  const isStandby = service !== undefined && !getsTraffic(service, task.revision);
  const before = previous.get(task.id);
  if (before !== undefined) {
    return [...before.values()].map((endpoint) => ({ endpoint, reachability: "ended", isStandby }));
  }
  const status = statusOf(observations, task);
  if (status === undefined || !isServing(status)) return [];
  if (task.nodeId === self) {
    // A partitioned node still serves its own replicas.
    return status.endpoints.map(({ target, address, port }) => ({
      endpoint: { taskId: task.id, target, via: { kind: "local", address, port } },
      reachability: "alive",
      isStandby,
    }));
  }
  const reachability = availabilityOf(observations.members.get(task.nodeId));
  if (reachability === undefined) return [];
  const route = routeToNode({ state, observations }, task.nodeId);
  if (route === undefined) return [];
  const via = { kind: "node", ...route } as const;
  return status.endpoints.map(({ target }) => ({
    endpoint: { taskId: task.id, target, via },
    reachability,
    isStandby,
  }));
}

function selectEndpoints(all: readonly Candidate[]): readonly Endpoint[] {
  // Fall back to standby replicas if this node knows of no active one.
  const active = all.filter(({ isStandby }) => !isStandby);
  const eligible = active.length > 0 ? active : all;
  for (const reachability of nodeAvailabilities) {
    const best = eligible.filter((each) => each.reachability === reachability);
    if (best.length > 0) return best.map(({ endpoint }) => endpoint);
  }
  return [];
}

function listLocalEndpoints({
  state,
  observations,
  self,
  previous,
}: RoutingInputs): RoutePlan["local"] {
  if (previous !== undefined && !observations.reports.has(self)) return previous.local;
  const local: RoutePlan["local"][number][] = [];
  for (const task of selectSortedTasks(state.tasks, ({ nodeId }) => nodeId === self)) {
    const status = statusOf(observations, task);
    if (status?.phase !== "running" && status?.phase !== "stopping") continue;
    for (const { target, address, port } of status.endpoints) {
      local.push({ taskId: task.id, target, address, port });
    }
  }
  return local;
}

function listSilentNodes({ state, observations, self }: RoutingInputs): RoutePlan["silentNodes"] {
  const silent: RoutePlan["silentNodes"][number][] = [];
  for (const nodeId of [...state.nodes.keys()].sort(compareText)) {
    if (nodeId === self) continue;
    // Skip nodes with no observations. A daemon that has just started has none, and must not make
    // its proxy close every connection.
    const member = observations.members.get(nodeId);
    if (member === undefined || member.status === "alive") continue;
    if (!observations.reports.has(nodeId)) continue;
    // If only the daemon has stopped, its proxy still serves, so connections stay open.
    const reachability = availabilityOf(member);
    if (reachability !== "ended") silent.push({ nodeId, isLost: reachability === undefined });
  }
  return silent;
}

function planRemovals({
  state: { removedNodes, nodes },
  observations: { members },
  self,
}: RoutingInputs): Pick<RoutePlan, "removedNodes" | "unattendedNodes"> {
  if (removedNodes.size === 0) return {};
  const unattendedNodes = [...nodes.values()].flatMap(({ id, address }) => {
    const status = members.get(id)?.status;
    const hostPort = splitAddress(address);
    if (id === self || hostPort === undefined) return [];
    return status === "failed" || status === "left" ? [{ nodeId: id, ...hostPort }] : [];
  });
  return {
    removedNodes: [...removedNodes].sort(compareText),
    ...(unattendedNodes.length === 0
      ? {}
      : { unattendedNodes: unattendedNodes.sort((a, b) => compareText(a.nodeId, b.nodeId)) }),
  };
}

function selectSortedTasks(
  tasks: ReadonlyMap<TaskId, Task>,
  predicate: (task: Task) => boolean,
): readonly Task[] {
  return [...tasks.values()].filter(predicate).sort((a, b) => compareText(a.id, b.id));
}

/** Adds the service's load balancing settings, affinity, locality and canary share to a backend. */
function withBalancing(
  backend: Backend,
  { state, self }: RoutingInputs,
  affinity: Balancing["affinity"],
): Backend {
  const canary = planCanary(backend, state);
  const service = state.services.get(backend.service);
  const tasks = backend.endpoints.map(({ taskId, via }) => ({
    id: taskId,
    nodeId: via.kind === "node" ? via.nodeId : self,
  }));
  const tiers = planLocalityTiers(service, tasks, { state, self });
  const balancing = {
    ...service?.spec.balance,
    ...(tiers && { tiers }),
    ...(affinity && { affinity }),
    ...(canary && { canary }),
  };
  return Object.keys(balancing).length === 0 ? backend : { ...backend, balancing };
}

/** The share is fixed even without a weight, since least-load favours a canary that fails fast. */
function planCanary(
  { service: key, endpoints }: Backend,
  state: ClusterState,
): Balancing["canary"] {
  const service = state.services.get(key);
  if (service === undefined || service.promotedRevision === service.revision) return undefined;
  const { strategy } = activeRolloutSpec(service);
  if (strategy?.kind !== "canary") return undefined;
  const taskIds = endpoints
    .map(({ taskId }) => taskId)
    .filter((id) =>
      areRevisionsEquivalent(service, state.tasks.get(id)?.revision ?? 0, service.revision),
    );
  if (taskIds.length === 0 || taskIds.length === endpoints.length) return undefined;
  const { weightPercent } = strategy;
  const share =
    weightPercent === undefined ? taskIds.length / endpoints.length : weightPercent / 100;
  return { taskIds, share };
}

/** On a shared route, a service without basic auth users inherits those of the first with any. */
function inheritBasicAuth(routes: readonly HostRoute[]): readonly HostRoute[] {
  const protectedRoutes = Map.groupBy(
    routes.filter(({ options }) => options?.users !== undefined),
    ({ host, path }) => host + path,
  );
  return routes.map((route) => {
    const users = protectedRoutes.get(route.host + route.path)?.[0]?.options?.users;
    if (users === undefined || route.options?.users !== undefined) return route;
    return { ...route, options: { ...route.options, users } };
  });
}
