// Finds the published ports that are not open to everyone, and why.

import { countIndex } from "../../../lib/map-index.ts";
import { mayBeSearchServer } from "../../spec/database.ts";
import type { PortSpec, ServiceSpec } from "../../spec/index.ts";
import { findDatabaseName, searchPort } from "../../spec/network/database-ports.ts";
import { networkName } from "../../spec/network/network-names.ts";
import { coversPort } from "../../spec/network/port-claims.ts";
import { namesAddress } from "../../spec/network/public-ports.ts";
import { limitsClients } from "../../spec/network/restrictions.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { allowedSourcesOf, type Frontend } from "../frontends/frontend.ts";
import { clusterVersionOf } from "../fsm/cluster-version.ts";
import { findFormerRoute, withFormerRoutes } from "./legacy-former-routes.ts";
import {
  bypasses,
  httpsPort,
  listFrontendExposures,
  listPortRoutes,
  type PortRoute,
} from "./port-routes.ts";

type PortLimit =
  /** These two leave the port open to this cluster and private networks, but see {@link isClosed}. */
  | { readonly kind: "database"; readonly database: string }
  | { readonly kind: "route"; readonly route: string; readonly isFormer?: true }
  /** All networks of the service are internal, so the port is open to nobody. */
  | { readonly kind: "internal" };

export type LimitedPort = { readonly port: PortSpec; readonly limit: PortLimit };

/** The ports on which a node's proxy serves routes. */
export type ProxyPorts = {
  readonly httpPort?: number | undefined;
  readonly httpsPort?: number | undefined;
};

const httpPort = 80;
/** Up to this cluster version, port 9200 is private whatever listens there. */
const versionOf06 = 10;

/**
 * Whether the port is open to nobody. A tunnel or load balancer points at the proxy's own ports, and
 * gives its clients a private address, so a private port there would still lead around the route.
 */
export function isClosed({ port, limit }: LimitedPort, proxies: Iterable<ProxyPorts>): boolean {
  return limit.kind === "route" ? isProxyPort(port, proxies) : limit.kind === "internal";
}

/** The usual ports count even if the proxies have moved. */
export function isProxyPort(port: PortSpec, proxies: Iterable<ProxyPorts>): boolean {
  if (port.protocol !== "tcp") return false;
  if (coversPort(port, httpPort) || coversPort(port, httpsPort)) return true;
  // A proxy shares no port with a range.
  if (port.published === undefined || port.count !== undefined) return false;
  return Iterator.from(proxies).some((each) =>
    [each.httpPort, each.httpsPort].includes(port.published),
  );
}

/** Lists the ports that a spec publishes without a frontend. */
export function listOwnPorts({ ports, template }: ServiceSpec): readonly PortSpec[] {
  return [...ports, ...template.hostPorts];
}

/** Lists the limited ones among a service's own ports: by default, those of its current spec. */
export function listLimitedPorts(
  state: ClusterState,
  service: Service,
  ports = listOwnPorts(service.spec),
): readonly LimitedPort[] {
  const { spec } = service;
  if (ports.length === 0 || spec.keepsPortsOpen) return [];
  // On the host's network, the program chooses its own addresses.
  if (spec.template.networkMode !== undefined) return [];
  const isInternal = hasOnlyInternalNetworks(state, spec);
  const routes = listPortRoutes(state, service);
  const { formerRoutes } = withFormerRoutes(state, spec);
  const limited: LimitedPort[] = [];
  for (const port of ports) {
    if (isInternal) limited.push({ port, limit: { kind: "internal" } });
    if (isInternal || namesAddress(spec, port)) continue;
    const limit =
      findDatabase(port, () => isSearchServer(state, spec, [spec]), ports) ??
      findBypassedRoute(port, routes) ??
      toFormerLimit(findFormerRoute(formerRoutes, port));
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
  if (record.isPublic || record.keepsPortsOpen || record.allow) return [];
  if (limitsClients(allowedSourcesOf(state, frontend))) return [];
  const limited: LimitedPort[] = [];
  for (const own of record.ports) {
    for (const exposure of listFrontendExposures(state, frontend, [own])) {
      const { port, backends } = exposure;
      const specs = backends.map(({ service }) => service.spec);
      const isSearch = () => isSearchServer(state, record, specs);
      // A target with a name is known only from the pods, which may come later.
      const target = typeof own.target === "number" ? own.target : own.port;
      let limit = findDatabase({ ...port, target }, isSearch);
      for (const backend of backends) {
        limit ??= findDatabase(backend.port, isSearch);
        limit ??= findBypassedRoute(backend.port, listPortRoutes(state, backend.service));
      }
      const backendPorts = backends.map((each) => each.port);
      limit ??= toFormerLimit(findFormerRoute(record.formerRoutes, port, backendPorts));
      if (limit !== undefined) limited.push({ port, limit });
    }
  }
  return limited;
}

/** A number in the middle of a range, as of a media server, is a database's only by chance. */
function findDatabase(
  port: PortSpec,
  isSearch: () => boolean,
  siblings: readonly PortSpec[] = [],
): PortLimit | undefined {
  const database = findDatabaseName(port.target);
  if (database === undefined || port.count !== undefined) return undefined;
  if (port.target === searchPort && !isSearch()) return undefined;
  const hasSibling = (offset: number) =>
    siblings.some(
      ({ target, protocol }) => target === port.target + offset && protocol === port.protocol,
    );
  return hasSibling(-1) && hasSibling(1) ? undefined : { kind: "database", database };
}

function isSearchServer(
  state: ClusterState,
  owner: Pick<ServiceSpec, "keeps9200Private">,
  backends: readonly ServiceSpec[],
): boolean {
  if (owner.keeps9200Private || clusterVersionOf(state) <= versionOf06) return true;
  return backends.some(({ template }) => mayBeSearchServer(template));
}

function findBypassedRoute(port: PortSpec, routes: readonly PortRoute[]): PortLimit | undefined {
  const route = routes.find((each) => each.isRestricted && bypasses(port, each));
  return route && { kind: "route", route: route.name };
}

function toFormerLimit(route: { readonly name: string } | undefined): PortLimit | undefined {
  return route && { kind: "route", route: route.name, isFormer: true };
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
