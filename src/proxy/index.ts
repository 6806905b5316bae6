/** Plans the route table that the proxy process serves from desired and observed state. */

export { isCertificateForNode, nodeUri } from "./certificate-identity.ts";
export type {
  ProxyConfiguration,
  ProxyPortProblem,
  ProxyStats,
  TableAck,
  TrafficCounts,
} from "./control-protocol.ts";
export { proxyRevision, proxyWorkersMax } from "./control-protocol.ts";
export { findAuthenticator } from "./find-authenticator.ts";
export { HostRouter } from "./host-router.ts";
export { readProxyHeader } from "./http/proxy-header.ts";
export { isPathPrefix, stripTrailingSlash } from "./http/url-path.ts";
export { RouteMiddleware } from "./middleware/route-middleware.ts";
export type { RoutingInputs } from "./plan-routes.ts";
export { listHttpRouteNames } from "./route-names.ts";
export { planRoutes, planTable } from "./route-planner.ts";
export type {
  Backend,
  Endpoint,
  HostRoute,
  PublishedPort,
  RoutePlan,
} from "./route-table.ts";
export type { ServingKeys } from "./serving-keys.ts";
export { discoveryOf } from "./table/indexed-table.ts";
