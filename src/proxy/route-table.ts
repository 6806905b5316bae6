import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import type { BalanceSpec } from "../model/spec/network/balance-spec.ts";
import type { RouteOptions } from "../model/spec/network/ingress-spec.ts";
import { type NameTable, withoutTasks } from "./discovery/index.ts";

/** One replica that traffic may go to. */
export type Endpoint = {
  readonly taskId: TaskId;
  /** Container port. Together with the task it names the endpoint on its node. */
  readonly target: number;
  readonly via: /** On this machine: connect here. */
    | { readonly kind: "local"; readonly address: string; readonly port: number }
    /** On another: ask its proxy, over mutual TLS on its one port, for the task's target port. */
    | {
        readonly kind: "node";
        readonly nodeId: NodeId;
        readonly host: string;
        readonly port: number;
        /** It cannot be connected to: by way of the daemons. */
        readonly isDetour?: boolean | undefined;
        /** Connections to a proxy that has handed over are not used again. */
        readonly proxyPid?: number | undefined;
        /** It may keep new connections waiting, while it restarts a proxy that cannot hand over. */
        readonly isUpgrading?: boolean | undefined;
      };
};

/** How a backend's endpoints are chosen, where that is not as usual. */
export type Balancing = BalanceSpec & {
  readonly affinity?: "cookie" | "address" | undefined;
  /** Some of the endpoints, and the part of the requests that they get, from 0 to 1. */
  readonly canary?: { readonly taskIds: readonly string[]; readonly share: number } | undefined;
};

/** A service port and the replicas behind it. */
export type Backend = {
  readonly service: ServiceKey;
  /** They speak HTTP/2 without TLS. */
  readonly isH2c?: boolean | undefined;
  /** Healthy replicas on live nodes; when there are none, those on suspect nodes. */
  readonly endpoints: readonly Endpoint[];
  readonly balancing?: Balancing | undefined;
};

export type PublishedPort = {
  readonly port: number;
  readonly appProtocol: "auto" | "http" | "tcp";
  /** Beside `tcp`, by which an older proxy goes: HTTP of both versions is balanced by request. */
  readonly readsHttp2?: boolean | undefined;
  readonly backend: Backend;
  /** The header with which relayed connections begin. */
  readonly proxyProtocol?: "v1" | "v2" | undefined;
};

/** One that answers on one address only, or for the tasks of this node only. */
export type NarrowPort = PublishedPort & { readonly address?: string | undefined };

export type HostRoute = {
  /** Lower-case host name, or `*.` and a suffix. */
  readonly host: string;
  readonly path: string;
  /** Its name is left to who publishes the HTTPS port, unless another route has it served. */
  readonly hasNoTls?: boolean | undefined;
  readonly backend: Backend;
  readonly options?: RouteOptions | undefined;
  /** Who comes without TLS is sent to the same place with it. */
  readonly redirectsToHttps?: boolean | undefined;
};

/** One that scales by what is asked of it. */
type MeteredService = {
  readonly service: ServiceKey;
  /** Of one that may sleep: how long anything waits for a replica. */
  readonly holdMs?: number | undefined;
  /** Said only of one that shares a route by weight. */
  readonly isAsleep?: boolean | undefined;
};

/** All that a node's proxy needs to know. Replaced whole; `version` only goes up. */
export type RouteTable = {
  readonly version: number;
  /** Index of the agreed state that it was made from. */
  readonly stateIndex: number;
  readonly publishedPorts: readonly PublishedPort[];
  /** Apart, since an older proxy skips what it does not know: an address, and it would open all. */
  readonly narrowPorts?: readonly NarrowPort[] | undefined;
  readonly hostRoutes: readonly HostRoute[];
  /** It has the HTTPS port of this machine to itself. */
  readonly httpsPortHolder?: ServiceKey | undefined;
  /**
   * Endpoints on this machine that other nodes' proxies may ask for. Draining ones are
   * still listed: a neighbour may not have heard yet.
   */
  readonly local: readonly {
    readonly taskId: TaskId;
    readonly target: number;
    readonly address: string;
    readonly port: number;
  }[];
  /**
   * Nodes that do not answer. A request that waits for one is sent elsewhere if it may be
   * repeated; connections to a lost one are closed, for no packet will ever do it.
   */
  readonly silentNodes: readonly { readonly nodeId: NodeId; readonly isLost: boolean }[];
  /** Nodes that were removed: their certificates open no tunnel any more, nor keep one open. */
  readonly removedNodes?: readonly NodeId[] | undefined;
  /** Nodes whose daemon does not run: their proxies hear of removals from this one. */
  readonly unattendedNodes?:
    | readonly { readonly nodeId: NodeId; readonly host: string; readonly port: number }[]
    | undefined;
  readonly metered?: readonly MeteredService[] | undefined;
  /** Absent until all machines are upgraded. */
  readonly names?: NameTable | undefined;
};

/** A table before the proxy's client has numbered it. */
export type RoutePlan = Omit<RouteTable, "version">;

export const emptyRouteTable: RouteTable = {
  version: 0,
  stateIndex: 0,
  publishedPorts: [],
  hostRoutes: [],
  local: [],
  silentNodes: [],
};

export function portsOf({ publishedPorts, narrowPorts = [] }: RoutePlan): readonly NarrowPort[] {
  return [...publishedPorts, ...narrowPorts];
}

/**
 * The endpoints that may answer in the place of one that its asker still believes in: those of
 * the same service and container port, on this machine if there are any. None while this node
 * routes to the wanted one as well: then it only failed, and the asker has others to try.
 */
export function standIns(
  table: RouteTable,
  wanted: Pick<Endpoint, "taskId" | "target"> & { readonly service?: ServiceKey | undefined },
): readonly Endpoint[] {
  const isWanted = ({ service, endpoints: [first] }: Backend) =>
    service === wanted.service && first?.target === wanted.target;
  const backends = [...portsOf(table), ...table.hostRoutes].map(({ backend }) => backend);
  const endpoints = backends.find(isWanted)?.endpoints ?? [];
  if (endpoints.some(({ taskId }) => taskId === wanted.taskId)) return [];
  const local = endpoints.filter(({ via }) => via.kind === "local");
  return local.length > 0 ? local : endpoints;
}

/** The same routes without those that lead to some nodes, which are as good as removed. */
export function withoutNodes(table: RouteTable, nodes: readonly NodeId[]): RouteTable {
  const isLeftOut = ({ via }: Endpoint) => via.kind === "node" && nodes.includes(via.nodeId);
  const rid = <T extends { readonly backend: Backend }>(route: T): T => {
    const endpoints = route.backend.endpoints.filter((endpoint) => !isLeftOut(endpoint));
    return { ...route, backend: { ...route.backend, endpoints } };
  };
  return {
    ...table,
    publishedPorts: table.publishedPorts.map(rid),
    ...(table.narrowPorts && { narrowPorts: table.narrowPorts.map(rid) }),
    hostRoutes: table.hostRoutes.map(rid),
    removedNodes: [...new Set([...(table.removedNodes ?? []), ...nodes])],
    ...(table.names && {
      names: withoutTasks(table.names, ({ nodeId }) => nodes.includes(nodeId)),
    }),
  };
}
