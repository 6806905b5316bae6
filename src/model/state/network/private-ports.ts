// Decides which published ports are not open to everyone, and why.

import { countIndex } from "../../../lib/map-index.ts";
import { mayBeSearchServer } from "../../spec/database.ts";
import type { PortSpec, ServiceSpec } from "../../spec/index.ts";
import { findDatabaseName, searchPort } from "../../spec/network/database-ports.ts";
import { networkName } from "../../spec/network/network-names.ts";
import { coversPort } from "../../spec/network/port-claims.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { clusterVersionOf } from "../fsm/cluster-version.ts";
import { findFormerRoute } from "./legacy-former-routes.ts";
import { bypasses, httpsPort, listPortRoutes } from "./port-routes.ts";

export type PortLimit =
  /** These two leave the port open to this cluster and private networks, but see {@link isClosed}. */
  | { readonly kind: "database"; readonly database: string }
  | { readonly kind: "route"; readonly route: string; readonly isFormer?: true }
  /** All networks of the service are internal, so the port is open to nobody. */
  | { readonly kind: "internal" };

export type DeclaredPort = {
  readonly port: PortSpec;
  /** Each has the port again, with a container port of that service as its target. */
  readonly backends: readonly { readonly service: Service; readonly port: PortSpec }[];
  /** Whether its manifest or class says who its clients are, so that it needs no default. */
  readonly namesClients: boolean;
  /** The container port that a frontend's pods are likely to have, even before they exist. */
  readonly expectedTarget?: number;
};

type PortOwner = Pick<ServiceSpec, "formerRoutes" | "keeps9200Private"> & {
  readonly isInternal?: boolean;
  /** A service's ports, among which a range in mode `host` has an entry for each number. */
  readonly siblings?: readonly PortSpec[];
};

/** The ports on which a node's proxy serves routes. */
export type ProxyPorts = {
  readonly httpPort?: number | undefined;
  readonly httpsPort?: number | undefined;
};

const httpPort = 80;
/** Below this cluster version, port 9200 is private whatever listens there. */
const searchImageMinVersion = 11;

/**
 * Whether the port is open to nobody. A tunnel or load balancer points at the proxy's own ports, and
 * gives its clients a private address, so a private port there would still lead around the route.
 */
export function isClosed(
  { port, limit }: { readonly port: PortSpec; readonly limit: PortLimit | undefined },
  proxies: Iterable<ProxyPorts>,
): boolean {
  return limit?.kind === "route" ? isProxyPort(port, proxies) : limit?.kind === "internal";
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

export function findLimit(
  state: ClusterState,
  { port, backends, namesClients, expectedTarget }: DeclaredPort,
  { isInternal, formerRoutes, keeps9200Private, siblings }: PortOwner,
): PortLimit | undefined {
  if (isInternal) return { kind: "internal" };
  if (namesClients) return undefined;
  const isSearch = () =>
    keeps9200Private === true ||
    clusterVersionOf(state) < searchImageMinVersion ||
    backends.some(({ service }) => mayBeSearchServer(service.spec.template));
  const expected = expectedTarget && findDatabase({ ...port, target: expectedTarget }, isSearch);
  if (expected) return expected;
  for (const backend of backends) {
    const database = findDatabase(backend.port, isSearch, siblings);
    if (database !== undefined) return database;
    const bypassed = listPortRoutes(state, backend.service).find(
      (route) => route.isRestricted && bypasses(backend.port, route),
    );
    if (bypassed !== undefined) return { kind: "route", route: bypassed.name };
  }
  const backendPorts = backends.map((backend) => backend.port);
  const former = findFormerRoute(formerRoutes, port, backendPorts);
  return former && { kind: "route", route: former.name, isFormer: true };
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

const internalNetworks = countIndex(({ spec }: Service) =>
  (spec.network?.attachments ?? [])
    .filter(({ isInternal }) => isInternal)
    .map((attachment) => networkName(spec.namespace, attachment)),
);

/** A service that joins an external network does not repeat that the network is internal. */
export function hasOnlyInternalNetworks(
  state: ClusterState,
  { namespace, network }: ServiceSpec,
): boolean {
  if (network?.attachments === undefined) return false;
  return network.attachments.every(
    (attachment) =>
      attachment.isInternal ||
      (attachment.isExternal &&
        internalNetworks(state.services).has(networkName(namespace, attachment))),
  );
}
