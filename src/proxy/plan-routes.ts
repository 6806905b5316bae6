// Computes a node's route table from desired and observed state.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import {
  formatBindAddress,
  isHttpPort,
  type PortSpec,
  type ServiceSpec,
} from "../model/spec/index.ts";
import {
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
import { planNames } from "./discovery/index.ts";
import { withBalancing } from "./plan-balancing.ts";
import { httpsPortHolder, withoutTls } from "./plan-https.ts";
import { planMetering } from "./plan-metering.ts";
import { isRelayedPort, isRoutedPort } from "./route-names.ts";
import {
  type Backend,
  type Balancing,
  type Endpoint,
  type HostRoute,
  type NarrowPort,
  portsOf,
  type RoutePlan,
} from "./route-table.ts";
import { withSharedPasswords } from "./shared-passwords.ts";

export type RoutingFacts = {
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
  readonly found?: RoutePlan | undefined;
  /** The `dns` setting of the node's container engine. */
  readonly dnsServers?: readonly string[] | undefined;
};

/** A serving replica and the reachability of its node. */
type Candidate = {
  readonly endpoint: Endpoint;
  readonly standing: NodeAvailability;
  /** Whether its revision currently receives no traffic. */
  readonly isStandby: boolean;
};

/**
 * Plans the routes of one node's proxy. The result is deterministic: services are sorted by key and
 * endpoints by task id.
 */
export function planRoutes(facts: RoutingFacts): RoutePlan {
  const candidates = candidatesByService(facts);
  const ports = new Map<string, NarrowPort>();
  const hostRoutes = new Map<string, HostRoute>();
  const hasNoTls = withoutTls(facts.state, facts.httpsPort);
  const services = [...facts.state.services].sort(([a], [b]) => compareText(a, b));
  for (const [service, { spec }] of services) {
    const byTarget = Map.groupBy(candidates.get(service) ?? [], ({ endpoint }) => endpoint.target);
    const backendOf = (target: number, affinity: Balancing["affinity"]): Backend => {
      const endpoints = preferred(byTarget.get(target) ?? []);
      const spoken = speaksH2c(spec, target) && { isH2c: true };
      return withBalancing({ service, ...spoken, endpoints }, facts.state, affinity);
    };
    for (const port of spec.ports.filter(isRoutedPort)) {
      const route = routeOf(port, backendOf(port.target, port.isSticky && "address"));
      const key = formatBindAddress(route.address, route.port);
      // The cluster rejects duplicate claims. If one exists anyway, all nodes pick the same winner.
      if (!ports.has(key)) ports.set(key, route);
    }
    for (const rule of spec.ingress) {
      const { host, path, port, options } = rule;
      const plain = hasNoTls(service, rule) && { hasNoTls: true };
      const key = `${host}${path} ${options?.weight === undefined ? "" : service}`;
      const backend = backendOf(port, options?.isSticky && "cookie");
      if (!hostRoutes.has(key))
        hostRoutes.set(key, { host, path, backend, ...plain, ...(options && { options }) });
    }
  }
  const sorted = [...ports.values()].sort((a, b) => a.port - b.port);
  const narrowPorts = [...sorted.filter(({ address }) => address), ...httpPortOfTasks(facts)];
  const names = planNames({ ...facts, found: facts.found?.names });
  const holder = facts.httpsPort && httpsPortHolder(facts.state, facts.self, facts.httpsPort);
  return {
    stateIndex: facts.state.index,
    publishedPorts: sorted.filter(({ address }) => address === undefined),
    ...(narrowPorts.length > 0 && { narrowPorts }),
    hostRoutes: withSharedPasswords([...hostRoutes.values()]).toSorted(
      (a, b) => compareText(a.host, b.host) || compareText(a.path, b.path),
    ),
    ...(holder && { httpsPortHolder: holder }),
    local: localEndpoints(facts),
    silentNodes: silentNodes(facts),
    ...removals(facts),
    ...planMetering(facts.state),
    ...(names && { names }),
  };
}

/** Declaring h2c on one port or ingress rule applies to every route to that container port. */
function speaksH2c({ ports, ingress }: ServiceSpec, target: number): boolean {
  return (
    ports.some((port) => port.isH2c && port.target === target) ||
    ingress.some(({ port, options }) => options?.isH2c && port === target)
  );
}

function routeOf(port: PortSpec, backend: Backend): NarrowPort {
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
function httpPortOfTasks(facts: RoutingFacts): readonly NarrowPort[] {
  const { state, self, httpPort } = facts;
  const isHere = ({ nodeId, desired, result }: Task) =>
    nodeId === self && desired === "running" && result === undefined;
  return tasksById(state.tasks, isHere).flatMap((task) =>
    (templateOf(state, task)?.hostPorts ?? [])
      .filter((port) => isHttpPort(port, httpPort))
      .map((port) => {
        const endpoints = candidatesOf(task, facts, foundEndpoints(facts))
          .map(({ endpoint }) => endpoint)
          .filter(({ target }) => target === port.target);
        return routeOf(port, { service: task.service, endpoints });
      }),
  );
}

function candidatesByService(facts: RoutingFacts): ReadonlyMap<ServiceKey, readonly Candidate[]> {
  const byService = new Map<ServiceKey, Candidate[]>();
  const found = foundEndpoints(facts);
  const isRouted = ({ service }: Task): boolean => {
    const spec = facts.state.services.get(service)?.spec;
    return spec !== undefined && spec.ports.length + spec.ingress.length > 0;
  };
  for (const task of tasksById(facts.state.tasks, isRouted)) {
    const candidates = candidatesOf(task, facts, found);
    const others = byService.get(task.service);
    if (others === undefined) byService.set(task.service, [...candidates]);
    else others.push(...candidates);
  }
  return byService;
}

/** Collects the previous plan's endpoints on nodes that have not reported yet. */
function foundEndpoints({
  found,
  state,
  observations,
}: RoutingFacts): ReadonlyMap<TaskId, ReadonlyMap<number, Endpoint>> {
  const endpoints = new Map<TaskId, Map<number, Endpoint>>();
  if (found === undefined) return endpoints;
  for (const { backend } of [...portsOf(found), ...found.hostRoutes]) {
    for (const endpoint of backend.endpoints) {
      const node = state.tasks.get(endpoint.taskId)?.nodeId;
      if (node === undefined || observations.reports.has(node)) continue;
      const ofTask = endpoints.get(endpoint.taskId) ?? new Map<number, Endpoint>();
      endpoints.set(endpoint.taskId, ofTask.set(endpoint.target, endpoint));
    }
  }
  return endpoints;
}

function candidatesOf(
  task: Task,
  { state, observations, self }: RoutingFacts,
  found: ReturnType<typeof foundEndpoints>,
): readonly Candidate[] {
  if (task.desired !== "running") return [];
  const service = state.services.get(task.service);
  const isStandby = service !== undefined && !getsTraffic(service, task.revision);
  const before = found.get(task.id);
  if (before !== undefined) {
    return [...before.values()].map((endpoint) => ({ endpoint, standing: "ended", isStandby }));
  }
  const status = statusOf(observations, task);
  if (status === undefined || !isServing(status)) return [];
  if (task.nodeId === self) {
    // A partitioned node still serves its own replicas.
    return status.endpoints.map(({ target, address, port }) => ({
      endpoint: { taskId: task.id, target, via: { kind: "local", address, port } },
      standing: "alive",
      isStandby,
    }));
  }
  const standing = availabilityOf(observations.members.get(task.nodeId));
  if (standing === undefined) return [];
  const way = routeToNode({ state, observations }, task.nodeId);
  if (way === undefined) return [];
  const via = { kind: "node", ...way } as const;
  return status.endpoints.map(({ target }) => ({
    endpoint: { taskId: task.id, target, via },
    standing,
    isStandby,
  }));
}

function preferred(all: readonly Candidate[]): readonly Endpoint[] {
  // Fall back to standby replicas if this node knows of no active one.
  const chosen = all.filter(({ isStandby }) => !isStandby);
  const fitting = chosen.length > 0 ? chosen : all;
  for (const standing of nodeAvailabilities) {
    const best = fitting.filter((each) => each.standing === standing);
    if (best.length > 0) return best.map(({ endpoint }) => endpoint);
  }
  return [];
}

function localEndpoints({ state, observations, self, found }: RoutingFacts): RoutePlan["local"] {
  if (found !== undefined && !observations.reports.has(self)) return found.local;
  const local: RoutePlan["local"][number][] = [];
  for (const task of tasksById(state.tasks, ({ nodeId }) => nodeId === self)) {
    const status = statusOf(observations, task);
    if (status?.phase !== "running" && status?.phase !== "stopping") continue;
    for (const { target, address, port } of status.endpoints) {
      local.push({ taskId: task.id, target, address, port });
    }
  }
  return local;
}

function silentNodes({ state, observations, self }: RoutingFacts): RoutePlan["silentNodes"] {
  const silent: RoutePlan["silentNodes"][number][] = [];
  for (const nodeId of [...state.nodes.keys()].sort(compareText)) {
    if (nodeId === self) continue;
    // Skip nodes with no observations. A daemon that has just started has none, and must not make
    // its proxy close every connection.
    const member = observations.members.get(nodeId);
    if (member === undefined || member.status === "alive") continue;
    if (!observations.reports.has(nodeId)) continue;
    // If only the daemon has stopped, its proxy still serves, so connections stay open.
    const standing = availabilityOf(member);
    if (standing !== "ended") silent.push({ nodeId, isLost: standing === undefined });
  }
  return silent;
}

function removals({
  state: { removedNodes, nodes },
  observations: { members },
  self,
}: RoutingFacts): Pick<RoutePlan, "removedNodes" | "unattendedNodes"> {
  if (removedNodes.size === 0) return {};
  const unattendedNodes = [...nodes.values()].flatMap(({ id, address }) => {
    const status = members.get(id)?.status;
    const place = splitAddress(address);
    if (id === self || place === undefined) return [];
    return status === "failed" || status === "left" ? [{ nodeId: id, ...place }] : [];
  });
  return {
    removedNodes: [...removedNodes].sort(compareText),
    ...(unattendedNodes.length === 0
      ? {}
      : { unattendedNodes: unattendedNodes.sort((a, b) => compareText(a.nodeId, b.nodeId)) }),
  };
}

function tasksById(
  tasks: ReadonlyMap<TaskId, Task>,
  isWanted: (task: Task) => boolean,
): readonly Task[] {
  return [...tasks.values()].filter(isWanted).sort((a, b) => compareText(a.id, b.id));
}
