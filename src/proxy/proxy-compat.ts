// Adapts route plans to a proxy process of an older release that has outlived an upgrade.

import { nodeWarning } from "../model/reasons/warning.ts";
import { formatBindAddress, formatPortRange } from "../model/spec/index.ts";
import { hasNewerRestriction } from "../model/spec/network/restrictions.ts";
import type { ProxyPortProblem } from "./control-protocol.ts";
import { changesPath, isGuarded } from "./middleware/classify-options.ts";
import type { HostRoute, RoutePlan, ScopedPort } from "./route-table.ts";
import { flattenTable, type IndexedTable, updateEntries } from "./table/indexed-table.ts";

/** The first revision with address-specific ports, large port ranges and a shared HTTP port. */
const scopedPortsRevision = 4;

/** The first revision that serves HTTPS. */
export const httpsRevision = 4;

/** The first revision with middleware and the PROXY protocol. */
const middlewareRevision = 4;

/** The first revision with access logs, frontends, and the matches and options of route records. */
const recordsRevision = 5;

/** The first revision with allow-lists and forward authentication. */
const restrictionsRevision = 6;

type ProxyInfo = { readonly revision: number; readonly socketPath: string };

/** Formats the command that stops a proxy. It needs sudo, as only the daemon's user has access. */
export function formatStopProxyCommand(socketPath: string): string {
  return `sudo skein proxy --stop --socket ${socketPath}`;
}

/**
 * Reports the ports that an older proxy silently leaves closed because it does not support them.
 */
export function findUnsupportedPorts(
  { revision, socketPath }: ProxyInfo,
  table: IndexedTable | undefined,
): readonly ProxyPortProblem[] {
  if (revision >= restrictionsRevision || table === undefined) return [];
  const plan = flattenTable(table);
  const tcp: readonly ScopedPort[] = [
    ...(plan.narrowPorts ?? []),
    ...plan.publishedPorts.filter((each) => each.proxyProtocol ?? each.allow),
  ];
  const ports = [
    ...tcp.map((each) => ({ ...each, protocol: "tcp", count: 1 })),
    ...(plan.names?.services ?? []).flatMap(({ openings = [] }) => openings),
  ];
  const closed = revision < scopedPortsRevision ? ports : ports.filter(({ allow }) => allow);
  return closed.map(({ port, count, address, protocol }) => ({
    port,
    ...(protocol === "udp" && { protocol }),
    ...(address && { address }),
    ...nodeWarning(
      "port_closed",
      `Port ${formatBindAddress(address, formatPortRange(port, count))}/${protocol} is closed: the proxy process predates the upgrade`,
      { remedy: `Restart the proxy: ${formatStopProxyCommand(socketPath)}` },
    ),
  }));
}

/**
 * Finds the hosts with middleware that an older proxy would ignore. It does not know all spellings
 * of a path, so every path of such a host is affected.
 */
export function findUnsupportedHosts(
  revision: number,
  hostRoutes: readonly HostRoute[],
): ReadonlySet<string> {
  if (revision >= restrictionsRevision) return new Set();
  const routes =
    revision >= middlewareRevision ? hostRoutes.filter(hasNewerRestriction) : hostRoutes;
  const withMiddleware = routes.filter(
    ({ options = {} }) => isGuarded(options) || changesPath(options),
  );
  return new Set(withMiddleware.map(({ host }) => host));
}

/**
 * Closes the hosts and ports whose restrictions an older proxy cannot enforce. It would ignore those
 * of a port. For those of a route it would refuse the table, and keep serving the one before.
 */
export function closeRestricted(revision: number, table: IndexedTable): IndexedTable {
  if (revision >= restrictionsRevision) return table;
  const restricted = [...table.hostRoutes.values()].flat().filter(hasNewerRestriction);
  const hosts = new Set(restricted.map(({ host }) => host));
  const hostRoutes = [...table.hostRoutes]
    .filter(([, routes]) => routes.some(({ host }) => hosts.has(host)))
    .map(([key, routes]) => [key, routes.map(closeRoute)] as const);
  const ports = [...table.ports]
    .filter(([, { allow }]) => allow)
    .map(([key]) => [key, undefined] as const);
  const services = [...table.services]
    .filter(([, { openings }]) => openings?.some(({ allow }) => allow))
    .map(([key, service]) => [key, { ...service, openings: [] }] as const);
  return {
    ...table,
    hostRoutes: updateEntries(table.hostRoutes, hostRoutes),
    ports: updateEntries(table.ports, ports),
    services: updateEntries(table.services, services),
  };
}

/** Unlike a route without endpoints, one in maintenance wakes no service. */
function closeRoute({ authenticator: _authenticator, ...route }: HostRoute): HostRoute {
  return { ...route, options: { isInMaintenance: true } };
}

/**
 * Reduces a plan to what an older proxy can serve safely. Routes that it cannot protect get no
 * endpoints.
 */
export function downgradePlan(revision: number, full: RoutePlan): RoutePlan {
  const plan = revision >= recordsRevision ? full : withoutAccessLogs(withoutRecords(full));
  if (revision >= middlewareRevision) return plan;
  const closed = findUnsupportedHosts(revision, plan.hostRoutes);
  const hostRoutes = keepHighestWeight(plan.hostRoutes).map((route) =>
    closed.has(route.host)
      ? { host: route.host, path: "/", backend: { ...route.backend, endpoints: [] } }
      : route,
  );
  // Without PROXY protocol support, a client could forge the header that the replica trusts.
  const publishedPorts = plan.publishedPorts.filter((port) => port.proxyProtocol === undefined);
  return { ...plan, hostRoutes, publishedPorts };
}

/** An older proxy would take a frontend for the service of its pods, and widen a route's match. */
function withoutRecords({ names, hostRoutes, ...plan }: RoutePlan): RoutePlan {
  return {
    ...plan,
    hostRoutes: hostRoutes.filter(({ targetIndex }) => targetIndex === undefined),
    ...(names && {
      names: { ...names, services: names.services.filter(({ frontend }) => !frontend) },
    }),
  };
}

/** An older proxy would refuse the whole table for the unknown option. */
function withoutAccessLogs(plan: RoutePlan): RoutePlan {
  const hostRoutes = plan.hostRoutes.map((route) => {
    const { logsAccess, ...options } = route.options ?? {};
    return logsAccess ? { ...route, options } : route;
  });
  return { ...plan, hostRoutes };
}

/** An older proxy supports one service per route, and might otherwise pick the standby. */
function keepHighestWeight(routes: readonly HostRoute[]): readonly HostRoute[] {
  const byWeight = routes.toSorted((a, b) => (a.options?.weight ?? 0) - (b.options?.weight ?? 0));
  return [...new Map(byWeight.map((route) => [route.host + route.path, route])).values()];
}
