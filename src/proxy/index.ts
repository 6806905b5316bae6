/** Plans the route table that the proxy process serves from desired and observed state. */
export type {
  CountedTraffic,
  PortProblem,
  ProxyConfiguration,
  ProxyStats,
  TableAck,
} from "./control-protocol.ts";
export { proxyRevision, proxyWorkersMax } from "./control-protocol.ts";
export { HostRouter } from "./host-router.ts";
export { readProxyHeader } from "./http/proxy-header.ts";
export { type NamedCertificate, namesNode, nodeUri } from "./node-name.ts";
export { toStopProxy } from "./older-proxy.ts";
export { planRoutes, type RoutingFacts } from "./plan-routes.ts";
export { countedRoutesOf } from "./route-names.ts";
export type {
  Backend,
  Endpoint,
  HostRoute,
  PublishedPort,
  RoutePlan,
  RouteTable,
} from "./route-table.ts";
export { RouteRules } from "./rules/route-rules.ts";
export type { ServingKeys } from "./serving-keys.ts";
