// Plans the part of the route table that belongs to one service or frontend.

import type { ServiceKey } from "../lib/index.ts";
import { redirectsToHttps, requiresHttps } from "../model/state/certificates/views.ts";
import { parseFrontendKey } from "../model/state/frontends/frontend.ts";
import { exposureOf } from "../model/state/network/exposure.ts";
import { findClients } from "../model/state/network/port-clients.ts";
import { withOutgoingRestrictions } from "../model/state/releases/outgoing-restrictions.ts";
import type { Route } from "../model/state/routes/backends.ts";
import { usersSecretOf } from "../model/state/routes/users-secrets.ts";
import { planDiscoveryService, planFrontendEntry } from "./discovery/index.ts";
import { createFrontendBackends } from "./plan-frontend.ts";
import { hasNoTls } from "./plan-https.ts";
import { planMetering } from "./plan-metering.ts";
import {
  createServiceBackends,
  planPortRoute,
  type RoutingInputs,
  type ServicePlan,
} from "./plan-routes.ts";
import { isRoutedPort } from "./route-names.ts";
import type { Backend, HostRoute } from "./route-table.ts";
import type { PortRoute } from "./table/indexed-table.ts";

/**
 * Returns undefined once nothing is left of the owner. Endpoints are sorted by task id.
 * `findChanges` must know every input that this reads.
 */
export function planOwner(inputs: RoutingInputs, key: ServiceKey): ServicePlan | undefined {
  const { state } = inputs;
  const service = state.services.get(key);
  const exposure = exposureOf(state, key);
  const discovery = parseFrontendKey(key)
    ? planFrontendEntry(inputs, key)
    : planDiscoveryService(inputs, key);
  const isExposed = exposure.ports.length + exposure.routes.length > 0;
  if (service === undefined && discovery === undefined && !isExposed) return undefined;
  const backends = service
    ? createServiceBackends(inputs, key, service)
    : createFrontendBackends(inputs, key, discovery);
  const ports: PortRoute[] = [];
  for (const exposed of exposure.ports) {
    const allow = findClients(inputs, exposed);
    if (!isRoutedPort(exposed.port) || allow?.length === 0) continue;
    const { backend, isClosed } = backends.planPort(exposed.port);
    ports.push({ ...planPortRoute(exposed.port, backend, allow), ...(isClosed && { isClosed }) });
  }
  const routes = service ? withOutgoingRestrictions(state, service) : exposure.routes;
  const hostRoutes = routes.map((route) =>
    planHostRoute(inputs, key, route, backends.planRoute(route)),
  );
  const metered = service && planMetering(state, service);
  return { key, ports, hostRoutes, metered, discovery };
}

function planHostRoute(
  { state, httpsPort, nowMs, routeUsers }: RoutingInputs,
  key: ServiceKey,
  route: Route,
  backend: Backend,
): HostRoute {
  const { host, path, isExact, targetIndex } = route;
  const secret = usersSecretOf(route);
  const users = secret && routeUsers?.get(secret.id);
  const options = users ? { ...route.options, users } : route.options;
  const redirects = nowMs !== undefined && redirectsToHttps(state, route, nowMs);
  return {
    host,
    path,
    backend,
    ...(targetIndex !== undefined && { targetIndex }),
    ...(isExact && { isExact }),
    ...(options && { options }),
    ...(hasNoTls(state, { key, rule: route }, httpsPort) && { hasNoTls: true }),
    ...(requiresHttps({ ...route, options }) && { requiresHttps: true }),
    ...(redirects && { redirectsToHttps: true }),
  };
}
