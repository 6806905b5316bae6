// Diagnoses why a route or a Kubernetes Service leads to nothing that would answer, for alerts and
// `skein why URL`.

import { elapsedMs, type ServiceKey } from "../../lib/index.ts";
import {
  type Frontend,
  findFrontend,
  findFrontendPort,
  frontendKey,
} from "../../model/state/frontends/frontend.ts";
import type { FrontendPort } from "../../model/state/frontends/frontend-record.ts";
import {
  listCandidateServices,
  resolveTargetPort,
  selectPods,
} from "../../model/state/frontends/select-pods.ts";
import {
  type ClusterState,
  desiredReplicas,
  hasCurrentReport,
  isServing,
  maxListeningPorts,
  type Observations,
  type Service,
  serviceKeyOf,
  statusOf,
  type Task,
  tasksOf,
} from "../../model/state/index.ts";
import { type EntryPoint, targetOfTask } from "../../model/state/network/port-targets.ts";
import { describeObject, type ObjectName } from "../../model/state/objects/stored-object.ts";
import { findDeniedDirection, ingressProxies } from "../../model/state/policies/evaluate-policy.ts";
import { resolveTaskPolicy } from "../../model/state/policies/task-policy.ts";
import { findServiceBackend } from "../../model/state/routes/backends.ts";
import type { RouteTarget } from "../../model/state/routes/route-record.ts";
import { findUnhealthyTraffic } from "../../model/state/unhealthy-traffic.ts";
import { listenTimeoutMs, shouldRun, wrongPortTimeoutMs } from "./rollout/replica-failures.ts";

export type Cluster = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly nowMs: number;
};

export type BackendStatus =
  /** `idle`: it has no replicas on purpose. `unknown`: one is ready, but its ports are not known. */
  | { readonly kind: "working" | "idle" | "unknown" }
  | {
      readonly kind: "misconfigured" | "starting" | "down";
      /** Clauses that contain only names, labels and ports. */
      readonly cause: string;
      readonly remedy: string;
      /** The services whose own failure would explain it. */
      readonly services: readonly ServiceKey[];
    };

type Backend = {
  /** As in `the Service shop/web`. */
  readonly name: string;
  readonly services: readonly Service[];
  /** Each with the port on which it must listen, if one is required. */
  readonly members: readonly { readonly task: Task; readonly port?: number | undefined }[];
  readonly includesUnready?: boolean | undefined;
  /** The setting that names that port. */
  readonly portSetting: string;
};

const maxListedPorts = 5;

/** False for a route that the proxy answers itself. */
export function forwardsRequests(options: RouteTarget["options"] = {}): boolean {
  return !options.isInMaintenance && !options.redirect && !options.redirectParts;
}

/** Diagnoses a Compose service's own route, or the port to which a route record leads. */
export function diagnoseServicePort(
  cluster: Cluster,
  service: Service,
  route: EntryPoint | number,
): BackendStatus {
  const portOf = (task: Task) =>
    typeof route === "number" ? route : targetOfTask(service, route, task);
  const key = serviceKeyOf(service.spec);
  return diagnoseMembers(cluster, {
    name: `the service ${key}`,
    services: [service],
    members: listDesiredTasks(cluster.state, service).map((task) => ({ task, port: portOf(task) })),
    portSetting: "the route's port",
  });
}

/** Diagnoses a backend of an Ingress or HTTPRoute. `culprit` is the object to correct. */
export function diagnoseRouteBackend(
  cluster: Cluster,
  route: ObjectName,
  backend: NonNullable<RouteTarget["backend"]>,
): { readonly status: BackendStatus; readonly culprit: ObjectName } {
  const key = frontendKey(route.namespace, backend.name);
  const name = `the Service ${route.namespace}/${backend.name}`;
  const blameRoute = (cause: string, remedy: string) => ({
    status: misconfigured(cause, remedy),
    culprit: route,
  });
  const service = findServiceBackend(cluster.state, key);
  if (service !== undefined) {
    if (typeof backend.port === "number")
      return { status: diagnoseServicePort(cluster, service, backend.port), culprit: route };
    return blameRoute("a Compose service has no named ports", "give the port by its number");
  }
  const frontend = findFrontend(cluster.state, key);
  if (frontend === undefined)
    return blameRoute(
      `${name} does not exist`,
      `create it, or correct its name in the ${route.kind}`,
    );
  if (frontend.record.externalName !== undefined) {
    return blameRoute(
      `${name} is an ExternalName, to which the proxy does not forward`,
      "route to a Service that selects pods",
    );
  }
  const port = findFrontendPort(frontend.record, backend.port);
  if (port === undefined) {
    return blameRoute(
      `${name} has no TCP port ${backend.port}`,
      `name a port of the Service in the ${route.kind}, and not its targetPort`,
    );
  }
  if (deniesProxy(cluster.state, frontend, port)) {
    return blameRoute(
      `a NetworkPolicy keeps the proxy from the pods of ${name}`,
      "allow ingress from the namespace ingress-nginx, which stands for the proxy",
    );
  }
  return { status: diagnoseFrontendPort(cluster, frontend, port), culprit: frontend };
}

/** A Service works if any of its ports does, since charts declare ports of optional features. */
export function diagnoseFrontend(cluster: Cluster, frontend: Frontend): BackendStatus {
  const { externalName, selector, isHeadless, ports } = frontend.record;
  if (externalName !== undefined || Object.keys(selector).length === 0) return { kind: "idle" };
  // Clients of a headless Service choose their own port, and not all UDP sockets are reported.
  const isCheckable = !isHeadless && ports.every(({ protocol }) => protocol === "tcp");
  const statuses = isCheckable
    ? ports.map((port) => diagnoseFrontendPort(cluster, frontend, port))
    : [];
  const best = statuses.find((status) => !("cause" in status)) ?? statuses[0];
  return best ?? diagnoseFrontendPort(cluster, frontend, undefined);
}

export function diagnoseFrontendPort(
  cluster: Cluster,
  frontend: Frontend,
  port: FrontendPort | undefined,
): BackendStatus {
  const { state } = cluster;
  const { selector, includesUnready } = frontend.record;
  const name = `the ${describeObject(frontend)}`;
  const services = listCandidateServices(state, frontend);
  const pods = selectDesiredPods(state, frontend);
  if (pods.length === 0 && services.every((service) => hasAllTasks(state, service))) {
    const labels = Object.entries(selector).map(([key, value]) => `${key}=${value}`);
    return misconfigured(
      `${name} selects no pod, with ${labels.length === 0 ? "an empty selector" : `the selector ${labels.join()}`}`,
      "make its selector match the labels of the pods, or deploy their workload",
    );
  }
  const members = pods
    .map(({ task, sandbox }) => ({ task, port: port && resolveTargetPort(port, sandbox) }))
    .filter((member) => port === undefined || member.port !== undefined);
  if (pods.length > 0 && members.length === 0) {
    return misconfigured(
      `no pod of ${name} declares a port named ${port?.target}`,
      "correct the Service's targetPort, or give the container's port that name",
    );
  }
  const portSetting = "the Service's targetPort";
  return diagnoseMembers(cluster, { name, services, members, includesUnready, portSetting });
}

function diagnoseMembers(cluster: Cluster, backend: Backend): BackendStatus {
  const { state, observations, nowMs } = cluster;
  const { name, members, includesUnready, portSetting } = backend;
  const active = backend.services.filter((service) => !isIdle(state, service));
  if (active.length === 0) return { kind: "idle" };
  const services = active.map(({ spec }) => serviceKeyOf(spec));
  const reachable = members.filter(({ task }) =>
    hasCurrentReport(observations, task.nodeId, nowMs),
  );
  const ready = reachable.flatMap(({ task, port }) => {
    const status = statusOf(observations, task);
    if (status?.phase !== "running") return [];
    const isRouted = isServing(status) || findUnhealthyTraffic(state, task, status) !== undefined;
    if (!(includesUnready || isRouted)) return [];
    // Without a visible process, a node reports the declared ports. A full list may be cut off.
    const { pid, tcp = [] } = status.network ?? {};
    const isKnown = pid !== undefined && tcp.length < maxListeningPorts;
    return { port, tcp, isKnown, ageMs: elapsedMs(status.sinceMs, nowMs) };
  });
  const [first] = ready;
  if (first === undefined) {
    return {
      kind: reachable.length > 0 ? "starting" : "down",
      cause: `${name} has no ready replica`,
      remedy: `find out why ${services[0]} is not ready`,
      services,
    };
  }
  if (ready.some(({ port, tcp }) => port === undefined || tcp.includes(port)))
    return { kind: "working" };
  if (ready.some(({ isKnown }) => !isKnown)) return { kind: "unknown" };
  const others = first.tcp.slice(0, maxListedPorts).join(", ");
  const timeoutMs = others === "" ? listenTimeoutMs : wrongPortTimeoutMs;
  return {
    kind: ready.some(({ ageMs }) => ageMs >= timeoutMs) ? "misconfigured" : "starting",
    cause: `the replicas of ${name} do not listen on port ${first.port}, ${others === "" ? "or only on localhost" : `but on ${others}`}`,
    remedy: `correct ${portSetting}, or make the program listen on 0.0.0.0, port ${first.port}`,
    services,
  };
}

export function deniesProxy(
  state: ClusterState,
  frontend: Frontend,
  port: FrontendPort,
  clients = ingressProxies,
): boolean {
  const pods = selectDesiredPods(state, frontend);
  const isAllowed = pods.some(({ task, sandbox }) => {
    const to = { policy: resolveTaskPolicy(state, task) };
    const target = { protocol: "tcp", port: resolveTargetPort(port, sandbox) ?? 0 } as const;
    return clients.some((from) => findDeniedDirection(from, to, target) === undefined);
  });
  return pods.length > 0 && !isAllowed;
}

const selections = new WeakMap<ClusterState, Map<Frontend, ReturnType<typeof selectPods>>>();

/** Cached, since reports change more often than the state, and many routes share a Service. */
function selectDesiredPods(state: ClusterState, frontend: Frontend) {
  return selections
    .getOrInsertComputed(state, () => new Map())
    .getOrInsertComputed(frontend, () =>
      selectPods(state, frontend).filter(({ task }) => shouldRun(task)),
    );
}

function listDesiredTasks(state: ClusterState, { spec }: Service): readonly Task[] {
  return tasksOf(state, serviceKeyOf(spec)).filter(shouldRun);
}

/** Whether a service runs, and no further pod is to be expected from it. */
function hasAllTasks(state: ClusterState, service: Service): boolean {
  return listDesiredTasks(state, service).length >= Math.max(1, desiredReplicas(service));
}

/** A job between runs, and a global service that no node qualifies for, count too. */
function isIdle(state: ClusterState, service: Service): boolean {
  const { mode, isStopped } = service.spec;
  if (isStopped) return true;
  if (mode.kind === "replicated") return desiredReplicas(service) === 0;
  return listDesiredTasks(state, service).length === 0;
}

export function misconfigured(cause: string, remedy: string): BackendStatus {
  return { kind: "misconfigured", cause, remedy, services: [] };
}
