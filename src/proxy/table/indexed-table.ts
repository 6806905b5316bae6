// The route table as the daemon and the proxy hold it: persistent maps whose entries keep their
// identity while they are unchanged, so that `diffMaps` finds what a change affects.

import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import { groupIndex } from "../../lib/map-index.ts";
import { editMap } from "../../lib/persistent-map.ts";
import { formatBindAddress } from "../../model/spec/network/port-address.ts";
import { compareText, sameValue } from "../../model/state/index.ts";
import {
  type DiscoveryService,
  type DiscoverySettings,
  type IndexedDiscovery,
  type NodeRoute,
  withoutTasks,
} from "../discovery/index.ts";
import { hostRouteName } from "../route-names.ts";
import type {
  Backend,
  Endpoint,
  HostRoute,
  MeteredService,
  RoutePlan,
  ScopedPort,
} from "../route-table.ts";

/** `isNarrow` marks the ports that a flat table lists in `narrowPorts`. */
export type PortRoute = ScopedPort & { readonly isNarrow?: boolean | undefined };

/** The entry type of each section. */
export type TableEntries = {
  /** By address and port. */
  ports: PortRoute;
  /** By host and path. Services that share them are sorted by key. */
  hostRoutes: readonly HostRoute[];
  /** By task. */
  local: RoutePlan["local"];
  /** By service. */
  metered: MeteredService;
  services: DiscoveryService;
  /** By node. */
  nodes: NodeRoute;
};

export const sections = ["ports", "hostRoutes", "local", "metered", "services", "nodes"] as const;
export type Section = (typeof sections)[number];
export type TableSections = { readonly [S in Section]: ReadonlyMap<string, TableEntries[S]> };

/** The fields that do not grow with the number of services or tasks. */
export type TableHead = Pick<
  RoutePlan,
  | "stateIndex"
  | "unready"
  | "readinessPeers"
  | "publicAddress"
  | "httpsPortHolder"
  | "silentNodes"
  | "removedNodes"
  | "unattendedNodes"
> & { readonly names?: DiscoverySettings | undefined };

export type IndexedTable = TableSections & { readonly head: TableHead };

export const emptyTable: IndexedTable = {
  head: { stateIndex: 0, silentNodes: [] },
  ports: new Map(),
  hostRoutes: new Map(),
  local: new Map(),
  metered: new Map(),
  services: new Map(),
  nodes: new Map(),
};

export function formatPortKey({ address, port }: Pick<ScopedPort, "port" | "address">): string {
  return formatBindAddress(address, port);
}

export function comparePorts(a: PortRoute, b: PortRoute): number {
  return (
    Number(a.isNarrow ?? false) - Number(b.isNarrow ?? false) ||
    a.port - b.port ||
    compareText(a.address ?? "", b.address ?? "")
  );
}

/** Sets the entries that differ in value, and deletes those that are given as undefined. */
export function updateEntries<K, V>(
  base: ReadonlyMap<K, V>,
  entries: Iterable<readonly [K, V | undefined]>,
): ReadonlyMap<K, V> {
  const draft = editMap(base);
  for (const [key, value] of entries) {
    if (value === undefined) draft.delete(key);
    else if (!sameValue(draft.get(key), value)) draft.set(key, value);
  }
  return draft.finish();
}

/** Like {@link updateEntries}, but also deletes the entries that are not given. */
export function replaceEntries<K, V>(
  base: ReadonlyMap<K, V>,
  entries: Iterable<readonly [K, V]>,
): ReadonlyMap<K, V> {
  const all = new Map<K, V | undefined>(entries);
  for (const key of base.keys()) if (!all.has(key)) all.set(key, undefined);
  return updateEntries(base, all);
}

/** Indexes a flat table. Entries that equal those of `base` are shared with it. */
export function indexTable(plan: RoutePlan, base = emptyTable): IndexedTable {
  const {
    publishedPorts,
    narrowPorts = [],
    hostRoutes,
    local,
    metered = [],
    names,
    ...head
  } = plan;
  const ports = [...publishedPorts, ...narrowPorts.map((port) => ({ ...port, isNarrow: true }))];
  const settingsOf = ({
    services: _services,
    nodes: _nodes,
    ...settings
  }: NonNullable<typeof names>) => settings;
  return {
    head: { ...head, ...(names && { names: settingsOf(names) }) },
    ports: replaceEntries(base.ports, keyBy(ports, formatPortKey)),
    hostRoutes: replaceEntries(base.hostRoutes, Map.groupBy(hostRoutes, hostRouteName)),
    local: replaceEntries(
      base.local,
      Map.groupBy(local, ({ taskId }) => taskId),
    ),
    metered: replaceEntries(
      base.metered,
      keyBy(metered, ({ service }) => service),
    ),
    services: replaceEntries(
      base.services,
      keyBy(names?.services ?? [], ({ key }) => key),
    ),
    nodes: replaceEntries(
      base.nodes,
      keyBy(names?.nodes ?? [], ({ nodeId }) => nodeId),
    ),
  };
}

function keyBy<V>(values: readonly V[], keyOf: (value: V) => string) {
  return values.map((value) => [keyOf(value), value] as const);
}

/** Converts a table to the form that every release reads. Equal tables give equal lists. */
export function flattenTable(table: IndexedTable): RoutePlan {
  const { names, ...head } = table.head;
  const ports = [...table.ports.values()].sort(comparePorts);
  const narrowPorts = ports.flatMap(({ isNarrow, ...port }) => (isNarrow ? port : []));
  return {
    ...head,
    publishedPorts: ports.filter(({ isNarrow }) => !isNarrow),
    ...(narrowPorts.length > 0 && { narrowPorts }),
    hostRoutes: [...table.hostRoutes.values()]
      .flat()
      .sort(
        (a, b) => compareText(a.host, b.host) || compareText(hostRouteName(a), hostRouteName(b)),
      ),
    local: sortByKey(table.local).flat(),
    ...(table.metered.size > 0 && { metered: sortByKey(table.metered) }),
    ...(names && {
      names: { ...names, services: sortByKey(table.services), nodes: sortByKey(table.nodes) },
    }),
  };
}

function sortByKey<V>(map: ReadonlyMap<string, V>): readonly V[] {
  return [...map].sort(([a], [b]) => compareText(a, b)).map(([, value]) => value);
}

/** Undefined while the cluster has no address range. */
export function discoveryOf({ head, services, nodes }: IndexedTable): IndexedDiscovery | undefined {
  return head.names && { ...head.names, services, nodes };
}

/** Lists the backends to which a route or port sends requests. */
export function backendsOf({
  backend,
  authenticator,
}: Pick<HostRoute, "backend" | "authenticator">): readonly Backend[] {
  return authenticator ? [backend, authenticator] : [backend];
}

const portsByService = groupIndex((port: PortRoute) => [port.backend.service], comparePorts);
const hostRoutesByService = groupIndex(
  (routes: readonly HostRoute[]) => routes.flatMap(backendsOf).map(({ service }) => service),
  ([a], [b]) => (a && b ? compareText(hostRouteName(a), hostRouteName(b)) : 0),
);

/** Lists the backends of a service's ports and host routes. */
export function listBackends(table: IndexedTable, service: ServiceKey): readonly Backend[] {
  const ports = portsByService(table.ports).get(service) ?? [];
  const hostRoutes = hostRoutesByService(table.hostRoutes).get(service)?.flat() ?? [];
  return [...ports, ...hostRoutes]
    .flatMap(backendsOf)
    .filter((backend) => backend.service === service);
}

/**
 * Finds fallbacks for an endpoint that a peer with a stale table requested: those of the same
 * service and container port, preferably local. Returns none if this node still routes to the
 * endpoint. In that case it merely failed, and the peer can retry elsewhere.
 */
export function findFallbackEndpoints(
  table: IndexedTable,
  requested: {
    readonly taskId: TaskId;
    readonly target: number;
    readonly service?: ServiceKey | undefined;
  },
): readonly Endpoint[] {
  const backends = requested.service === undefined ? [] : listBackends(table, requested.service);
  const matches = (backend: Backend) =>
    backend.endpoints.some(({ target }) => target === requested.target);
  const endpoints = backends.find(matches)?.endpoints ?? [];
  if (endpoints.some(({ taskId }) => taskId === requested.taskId)) return [];
  const local = endpoints.filter(({ via }) => via.kind === "local");
  return local.length > 0 ? local : endpoints;
}

/** Marks `nodes` as removed and drops their endpoints from the table. */
export function withoutNodes(table: IndexedTable, nodes: readonly NodeId[]): IndexedTable {
  const isExcluded = ({ via }: Endpoint) => via.kind === "node" && nodes.includes(via.nodeId);
  const filterBackend = (backend: Backend): Backend => ({
    ...backend,
    endpoints: backend.endpoints.filter((endpoint) => !isExcluded(endpoint)),
  });
  const filterRoute = <T extends Pick<HostRoute, "backend" | "authenticator">>(route: T): T => ({
    ...route,
    backend: filterBackend(route.backend),
    ...(route.authenticator && { authenticator: filterBackend(route.authenticator) }),
  });
  const { head, ports, hostRoutes } = table;
  return {
    ...withoutTasks(table, ({ nodeId }) => nodes.includes(nodeId)),
    head: { ...head, removedNodes: [...new Set([...(head.removedNodes ?? []), ...nodes])] },
    ports: updateEntries(
      ports,
      ports.entries().map(([key, port]) => [key, filterRoute(port)]),
    ),
    hostRoutes: updateEntries(
      hostRoutes,
      hostRoutes.entries().map(([key, routes]) => [key, routes.map(filterRoute)]),
    ),
  };
}
