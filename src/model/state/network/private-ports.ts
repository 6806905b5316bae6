// Finds the published ports that are not open to everyone, and why. `apply` reads this once, when it
// raises the cluster version, so a change of the rules must keep that result.

import { countIndex } from "../../../lib/map-index.ts";
import type { PortSpec, ServiceSpec } from "../../spec/index.ts";
import { findDatabaseName } from "../../spec/network/database-ports.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import { networkName } from "../../spec/network/network-names.ts";
import { coversPort } from "../../spec/network/port-claims.ts";
import { namesAddress } from "../../spec/network/public-ports.ts";
import { limitsClients, turnsClientsAway } from "../../spec/network/restrictions.ts";
import { forwardsToReplicas } from "../../spec/service-queries.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { allowedSourcesOf, type Frontend, listPublishedPorts } from "../frontends/frontend.ts";
import { listCandidateServices, resolveTargetPort } from "../frontends/select-pods.ts";
import { clusterVersionOf, privatePortsMinVersion } from "../fsm/cluster-version.ts";
import { listHeldPorts, listRulesOf, servicesByHost } from "../routes/backends.ts";

type PortLimit =
  /** These two leave the port open to this cluster and private networks, but see {@link isClosed}. */
  | { readonly kind: "database"; readonly database: string }
  | { readonly kind: "route"; readonly route: string }
  /** All networks of the service are internal, so the port is open to nobody. */
  | { readonly kind: "internal" };

export type LimitedPort = { readonly port: PortSpec; readonly limit: PortLimit };

/** A route that turns some clients away. One that names a missing port may mean any of them. */
type RestrictedRoute = { readonly name: string; readonly port: number | undefined };

/** The ports on which a node's proxy serves routes. */
export type ProxyPorts = {
  readonly httpPort?: number | undefined;
  readonly httpsPort?: number | undefined;
};

const httpPort = 80;
const httpsPort = 443;

/**
 * Whether the port is open to nobody. A tunnel or load balancer points at the proxy's own ports, and
 * gives its clients a private address, so a private port there would still lead around the route.
 * The usual ports count even if the proxies have moved.
 */
export function isClosed({ port, limit }: LimitedPort, proxies: Iterable<ProxyPorts>): boolean {
  if (limit.kind !== "route") return limit.kind === "internal";
  if (coversPort(port, httpPort) || coversPort(port, httpsPort)) return true;
  // A proxy shares no port with a range.
  if (port.published === undefined || port.count !== undefined) return false;
  return Iterator.from(proxies).some((each) =>
    [each.httpPort, each.httpsPort].includes(port.published),
  );
}

/** Lists the limited ones among a service's own ports: by default, those of its current spec. */
export function listLimitedPorts(
  state: ClusterState,
  service: Service,
  ports: readonly PortSpec[] = [...service.spec.ports, ...service.spec.template.hostPorts],
): readonly LimitedPort[] {
  const { spec } = service;
  if (ports.length === 0 || spec.keepsPortsOpen || !hasPrivatePorts(state)) return [];
  // On the host's network, the program chooses its own addresses.
  if (spec.template.networkMode !== undefined) return [];
  const isInternal = hasOnlyInternalNetworks(state, spec);
  const routes = listRestrictedRoutes(state, service);
  const limited: LimitedPort[] = [];
  for (const port of ports) {
    if (isInternal) limited.push({ port, limit: { kind: "internal" } });
    if (isInternal || namesAddress(spec, port)) continue;
    const limit = findDatabase(port, ports) ?? findBypassedRoute(port, routes);
    if (limit !== undefined) limited.push({ port, limit });
  }
  return limited;
}

/** Like {@link listLimitedPorts}, for a frontend that does not say who its clients are. */
export function listLimitedFrontendPorts(
  state: ClusterState,
  frontend: Frontend,
): readonly LimitedPort[] {
  const { record } = frontend;
  if (record.isPublic || record.keepsPortsOpen || record.allow || !hasPrivatePorts(state))
    return [];
  if (limitsClients(allowedSourcesOf(state, frontend))) return [];
  const limited: LimitedPort[] = [];
  for (const own of record.ports) {
    for (const port of listPublishedPorts({ ...record, ports: [own] })) {
      // A target with a name is known only from the pods, which may come later.
      let limit = findDatabase({
        ...port,
        target: typeof own.target === "number" ? own.target : own.port,
      });
      for (const service of listCandidateServices(state, frontend)) {
        const { sandbox } = service.spec.template;
        const target = sandbox && resolveTargetPort(own, sandbox);
        if (target === undefined) continue;
        limit ??= findDatabase({ ...port, target });
        limit ??= findBypassedRoute({ ...port, target }, listRestrictedRoutes(state, service));
      }
      if (limit !== undefined) limited.push({ port, limit });
    }
  }
  return limited;
}

/** Returns a spec to save, with what keeps its host ports private besides its routes. */
export function withRetiredPorts(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  const retiredPorts = state.services
    .get(serviceKeyOf(spec))
    ?.retiredPorts?.filter(({ port }) =>
      spec.template.hostPorts.some(({ target }) => target === port),
    );
  return retiredPorts?.length ? { ...spec, retiredPorts } : spec;
}

export function hasPrivatePorts(state: ClusterState): boolean {
  return clusterVersionOf(state) >= privatePortsMinVersion;
}

/** A number in the middle of a range, as of a media server, is a database's only by chance. */
function findDatabase(port: PortSpec, siblings: readonly PortSpec[] = []): PortLimit | undefined {
  const database = findDatabaseName(port.target);
  if (database === undefined || port.count !== undefined) return undefined;
  const hasSibling = (offset: number) =>
    siblings.some(
      ({ target, protocol }) => target === port.target + offset && protocol === port.protocol,
    );
  return hasSibling(-1) && hasSibling(1) ? undefined : { kind: "database", database };
}

/** On the HTTPS port, the proxy passes on TLS for the service's own host names, to any target. */
function findBypassedRoute(
  port: PortSpec,
  routes: readonly RestrictedRoute[],
): PortLimit | undefined {
  const { protocol, target, count = 1 } = port;
  if (protocol !== "tcp") return undefined;
  const route = routes.find(
    ({ port: routed = target }) =>
      (target <= routed && routed < target + count) || coversPort(port, httpsPort),
  );
  return route && { kind: "route", route: route.name };
}

function listRestrictedRoutes(state: ClusterState, service: Service): readonly RestrictedRoute[] {
  const routes: RestrictedRoute[] = [];
  for (const rule of listRulesOf(state, service)) {
    if (!forwardsToReplicas(rule)) continue;
    const name = hostRouteName(rule);
    const isShared = rule.options?.weight !== undefined;
    const isRestricted =
      turnsClientsAway(rule.options) ||
      (isShared && hasRestrictedClaim(state, { host: rule.host, name }));
    if (isRestricted) routes.push({ name, port: rule.port });
  }
  return [...routes, ...listHeldPorts(state, service), ...(service.retiredPorts ?? [])];
}

/** The services of a weighted route share their restrictions. */
function hasRestrictedClaim(
  state: ClusterState,
  { host, name }: { readonly host: string; readonly name: string },
): boolean {
  return (servicesByHost(state.services).get(host) ?? []).some(({ spec }) =>
    spec.ingress.some((rule) => hostRouteName(rule) === name && turnsClientsAway(rule.options)),
  );
}

const internalNetworks = countIndex(({ spec }: Service) =>
  (spec.network?.attachments ?? [])
    .filter(({ isInternal }) => isInternal)
    .map((attachment) => networkName(spec.namespace, attachment)),
);

/** A service that joins an external network does not repeat that the network is internal. */
function hasOnlyInternalNetworks(state: ClusterState, { namespace, network }: ServiceSpec) {
  return network?.attachments?.every(
    (attachment) =>
      attachment.isInternal ||
      (attachment.isExternal &&
        internalNetworks(state.services).has(networkName(namespace, attachment))),
  );
}
