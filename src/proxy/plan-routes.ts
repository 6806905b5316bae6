// Computes the parts of a node's route table from desired and observed state.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import { isHttpPort, type PortSpec } from "../model/spec/index.ts";
import { hasNewerRestriction } from "../model/spec/network/restrictions.ts";
import { listCandidateFrontends, resolveTargetPort } from "../model/state/frontends/select-pods.ts";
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
  type Service,
  splitAddress,
  statusOf,
  type Task,
  type TaskEndpoint,
  type TaskStatus,
  tasksOf,
  tasksOnNode,
  templateOf,
} from "../model/state/index.ts";
import { type Exposure, exposureOf } from "../model/state/network/exposure.ts";
import { listHostPortClients } from "../model/state/network/port-clients.ts";
import { type EntryPoint, targetOfTask } from "../model/state/network/port-targets.ts";
import { isDownStatus } from "../model/state/observations.ts";
import type { Route } from "../model/state/routes/backends.ts";
import type { RouteUsers } from "../model/state/routes/users-secrets.ts";
import { webhookBackend } from "../model/state/routes/webhook-rules.ts";
import { findUnhealthyTraffic } from "../model/state/unhealthy-traffic.ts";
import { type DiscoveryService, findDestination, planLocalityTiers } from "./discovery/index.ts";
import { isRelayedPort } from "./route-names.ts";
import type {
  Backend,
  Balancing,
  Endpoint,
  HostRoute,
  MeteredService,
  RoutePlan,
} from "./route-table.ts";
import { type IndexedTable, listBackends, type PortRoute } from "./table/indexed-table.ts";

export type RoutingInputs = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The node whose proxy the table is for. */
  readonly self: NodeId;
  /** The node's ingress HTTP port. */
  readonly httpPort?: number | undefined;
  readonly httpsPort?: number | undefined;
  /** The loopback port on which this node's daemon receives webhooks. */
  readonly webhookPort?: number | undefined;
  readonly routeUsers?: RouteUsers | undefined;
  /**
   * The table that the proxy was serving when this daemon started. It supplies the replicas of
   * nodes that have not reported since then.
   */
  readonly previous?: IndexedTable | undefined;
  /** The `dns` setting of the node's container engine. */
  readonly dnsServers?: readonly string[] | undefined;
  readonly isBridgeIsolated?: boolean | undefined;
  /** Local tasks that are starting a container whose address is not known yet. */
  readonly starting?: ReadonlySet<TaskId> | undefined;
  /**
   * The node has yet to catch up with the leader, or to find that there is none, or its proxy has
   * yet to get the certificates.
   */
  readonly isCatchingUp?: boolean | undefined;
  readonly isShuttingDown?: boolean | undefined;
  /** Decides which certificates are valid. Without it, no route redirects to HTTPS. */
  readonly nowMs?: number | undefined;
};

/** One service's part of a route table. */
export type ServicePlan = {
  readonly key: ServiceKey;
  readonly ports: readonly PortRoute[];
  readonly hostRoutes: readonly HostRoute[];
  readonly metered?: MeteredService | undefined;
  readonly discovery: DiscoveryService | undefined;
};

/** A running replica and the reachability of its node. */
type Candidate = {
  readonly endpoint: Endpoint;
  readonly reachability: NodeAvailability;
  /**
   * The replica gets traffic only if no other does, as when its revision currently receives none.
   */
  readonly isStandby: boolean;
  /** The replica's container runs, but is starting or unhealthy. */
  readonly isUnready?: boolean;
};

/** Finds the replicas behind an owner's ports and routes. */
export type Backends = {
  planPort(port: PortSpec): Pick<PortRoute, "backend" | "isClosed">;
  planRoute(route: Route): Backend;
};

export function createServiceBackends(
  inputs: RoutingInputs,
  key: ServiceKey,
  service: Service,
): Backends {
  const planBackend = createBackendPlanner(inputs, key, service);
  return {
    planPort: (port) => ({ backend: planBackend(port.target, port.isSticky && "address", port) }),
    planRoute: ({ host, path, port = 0, options }) =>
      planBackend(port, options?.isSticky && "cookie", { host, path, port }),
  };
}

/** Returns a function that plans the backend of one of a service's container ports. */
export function createBackendPlanner(inputs: RoutingInputs, key: ServiceKey, service: Service) {
  const hasReplacedTargets = service.revisions?.some(({ replacedTargets }) => replacedTargets);
  const leadsTo = (entry: EntryPoint, { taskId, target }: Endpoint) => {
    const task = inputs.state.tasks.get(taskId);
    return task !== undefined && target === targetOfTask(service, entry, task);
  };
  let byTarget: ReturnType<typeof groupCandidatesByTarget> | undefined;
  return (target: number, affinity: Balancing["affinity"], entry?: EntryPoint): Backend => {
    byTarget ??= groupCandidatesByTarget(inputs, key);
    const candidates =
      entry && hasReplacedTargets
        ? [...byTarget.values()].flat().filter(({ endpoint }) => leadsTo(entry, endpoint))
        : byTarget.get(target);
    const ready = selectEndpoints(candidates?.filter(({ isUnready }) => !isUnready) ?? []);
    // A server may need its published port to become ready. A waking service's clients are held.
    const isWire = entry !== undefined && !("host" in entry) && service.spec.autoscale?.min !== 0;
    const endpoints = ready.length === 0 && isWire ? selectEndpoints(candidates ?? []) : ready;
    const protocol = usesH2c(exposureOf(inputs.state, key), target) && { isH2c: true };
    const isStarting = isWire && endpoints.length === 0 && hasStartingTask(inputs, key);
    const backend = { service: key, ...protocol, endpoints, ...(isStarting && { isStarting }) };
    return withBalancing(backend, inputs, affinity);
  };
}

function hasStartingTask({ state, observations }: RoutingInputs, key: ServiceKey): boolean {
  return tasksOf(state, key).some(
    (task) => task.desired === "running" && statusOf(observations, task)?.phase === "starting",
  );
}

/** Declaring h2c on one port or ingress rule applies to every route to that container port. */
function usesH2c({ ports, routes }: Exposure, target: number): boolean {
  return (
    ports.some(({ port }) => port.mode === "ingress" && port.isH2c && port.target === target) ||
    routes.some(({ port, options }) => options?.isH2c && port === target)
  );
}

export function planPortRoute(
  port: PortSpec,
  backend: Backend,
  allow: PortRoute["allow"],
): PortRoute {
  const { published = 0, address, proxyProtocol, appProtocol, isH2c } = port;
  return {
    port: published,
    ...(address && { address, isNarrow: true }),
    appProtocol: isRelayedPort(port) ? "tcp" : appProtocol,
    ...(proxyProtocol && { proxyProtocol }),
    ...(isH2c && !proxyProtocol && { readsHttp2: true }),
    ...(allow && { allow }),
    backend,
  };
}

/**
 * Routes the HTTP port to local tasks that publish it in `host` mode: the engine cannot bind it.
 */
export function planHostModeHttpPorts(inputs: RoutingInputs): readonly PortRoute[] {
  const { state, self, httpPort } = inputs;
  const isActive = ({ desired, result }: Task) => desired === "running" && result === undefined;
  return tasksOnNode(state, self)
    .filter(isActive)
    .flatMap((task) =>
      (templateOf(state, task)?.hostPorts ?? [])
        .filter((port) => isHttpPort(port, httpPort))
        .map((port) => {
          const endpoints = listCandidates(
            task,
            inputs,
            collectPreviousEndpoints(inputs, task.service),
          )
            .map(({ endpoint }) => endpoint)
            .filter(({ target }) => target === port.target);
          const service = state.services.get(task.service);
          const allow = service && listHostPortClients(inputs, service, [port])[0]?.allow;
          return {
            ...planPortRoute(port, { service: task.service, endpoints }, allow),
            isNarrow: true,
          };
        }),
    );
}

function groupCandidatesByTarget(
  inputs: RoutingInputs,
  key: ServiceKey,
): ReadonlyMap<number, readonly Candidate[]> {
  const previous = collectPreviousEndpoints(inputs, key);
  const candidates = tasksOf(inputs.state, key)
    .toSorted((a, b) => compareText(a.id, b.id))
    .flatMap((task) => listCandidates(task, inputs, previous));
  return Map.groupBy(candidates, ({ endpoint }) => endpoint.target);
}

/** Collects the previous plan's endpoints on nodes that have not reported yet. */
function collectPreviousEndpoints(
  { previous, state, observations }: RoutingInputs,
  service: ServiceKey,
): ReadonlyMap<TaskId, ReadonlyMap<number, Endpoint>> {
  const endpoints = new Map<TaskId, Map<number, Endpoint>>();
  if (previous === undefined) return endpoints;
  for (const backend of listBackends(previous, service)) {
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
  const isInactive = service !== undefined && !getsTraffic(service, task.revision);
  const before = previous.get(task.id);
  if (before !== undefined) {
    return [...before.values()].map((endpoint) => ({
      endpoint,
      reachability: "ended",
      isStandby: isInactive,
    }));
  }
  const status = statusOf(observations, task);
  if (status?.phase !== "running") return [];
  const unhealthyTraffic = findUnhealthyTraffic(state, task, status);
  const isUnready = !isServing(status) && unhealthyTraffic === undefined;
  const isStandby = isInactive || unhealthyTraffic === "fallback";
  if (task.nodeId === self) {
    // A partitioned node still serves its own replicas.
    return status.endpoints.map(({ target, address, port }) => ({
      endpoint: { taskId: task.id, target, via: { kind: "local", address, port } },
      reachability: "alive",
      isStandby,
      isUnready,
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
    isUnready,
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

export function planLocalEndpoints({
  state,
  observations,
  self,
  previous,
}: RoutingInputs): IndexedTable["local"] {
  if (previous !== undefined && !observations.reports.has(self)) return previous.local;
  const local: RoutePlan["local"][number][] = [];
  for (const task of tasksOnNode(state, self)) {
    const status = statusOf(observations, task);
    if (status === undefined) continue;
    for (const { target, address, port } of listOfferedEndpoints(state, task, status)) {
      local.push({ taskId: task.id, target, address, port });
    }
  }
  return Map.groupBy(local, ({ taskId }) => taskId);
}

/** A frontend may target a port that its pod does not declare, and a pod that is not ready. */
function listOfferedEndpoints(
  state: ClusterState,
  task: Task,
  { phase, endpoints, network }: TaskStatus,
): readonly TaskEndpoint[] {
  const sandbox = templateOf(state, task)?.sandbox;
  if (sandbox === undefined) return phase === "running" || phase === "stopping" ? endpoints : [];
  const targets = listCandidateFrontends(state, task.service)
    .flatMap(({ record }) => record.ports.filter(({ protocol }) => protocol === "tcp"))
    .flatMap((port) => resolveTargetPort(port, sandbox) ?? []);
  const undeclared = new Set(targets).difference(new Set(endpoints.map(({ target }) => target)));
  return [
    ...endpoints,
    ...[...undeclared].flatMap((target) => {
      const destination = findDestination({ here: network }, "tcp", target);
      return destination ? { target, ...destination } : [];
    }),
  ];
}

/** Lists the nodes that are unresponsive, removed or without a daemon. */
export function planNodeStatus(inputs: RoutingInputs) {
  return { silentNodes: listSilentNodes(inputs), ...planRemovals(inputs) };
}

function listSilentNodes({ state, observations, self }: RoutingInputs): RoutePlan["silentNodes"] {
  const silent: RoutePlan["silentNodes"][number][] = [];
  for (const nodeId of state.nodes.keys()) {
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
  return silent.sort((a, b) => compareText(a.nodeId, b.nodeId));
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
    return isDownStatus(status) ? [{ nodeId: id, ...hostPort }] : [];
  });
  return {
    removedNodes: [...removedNodes].sort(compareText),
    ...(unattendedNodes.length === 0
      ? {}
      : { unattendedNodes: unattendedNodes.sort((a, b) => compareText(a.nodeId, b.nodeId)) }),
  };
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
  const tiers = planLocalityTiers(service?.spec.balance?.locality, tasks, { state, self });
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

/**
 * Merges the routes that services claim for one host and path. Only weighted routes can share it.
 * They redirect together, and share their restrictions.
 */
export function mergeHostRoutes(all: readonly HostRoute[]): readonly HostRoute[] {
  // An admin has set this up, so not even the owner of the host can take its path.
  const webhook = all.find(({ backend }) => backend.service === webhookBackend);
  if (webhook !== undefined) return [webhook];
  const claims = all.filter(({ targetIndex }) => targetIndex === undefined);
  // The others are the targets of one rule of a route record, which gives way to services.
  if (claims.length === 0) return all;
  const rivals = Map.groupBy(claims, ({ options, backend }) =>
    options?.weight === undefined ? undefined : backend.service,
  );
  const routes = [...rivals.values()].flatMap((group) => group.slice(0, 1));
  const redirects = claims.some((route) => route.redirectsToHttps);
  const isHttpsOnly = claims.some((route) => route.requiresHttps);
  return routes.map((route) => ({
    ...routes.reduce(inheritRestrictions, route),
    ...(redirects && { redirectsToHttps: true }),
    ...(isHttpsOnly && { requiresHttps: true }),
  }));
}

/** Gives a route each kind of restriction that it lacks and that another has. */
function inheritRestrictions(route: HostRoute, other: HostRoute): HostRoute {
  if (route === other) return route;
  const { options: own = {} } = route;
  const { options: theirs = {} } = other;
  const { users = theirs.users, allow = theirs.allow, forwardAuth = theirs.forwardAuth } = own;
  const { authenticator } = own.forwardAuth ? route : other;
  // Without them, every client would have the address of its proxy, which may be allowed.
  const trustedProxies =
    own.trustedProxies ?? (hasNewerRestriction(other) && theirs.trustedProxies);
  const options = {
    ...own,
    ...(users && { users }),
    ...(allow && { allow }),
    ...(forwardAuth && { forwardAuth }),
    ...(trustedProxies && { trustedProxies }),
  };
  return { ...route, options, ...(authenticator && { authenticator }) };
}
