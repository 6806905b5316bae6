// Relates routes to the container ports that they lead to.

import type { PortSpec } from "../../spec/index.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import { coversPort, coversTarget } from "../../spec/network/port-claims.ts";
import { turnsClientsAway } from "../../spec/network/restrictions.ts";
import { forwardsToReplicas } from "../../spec/service-queries.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findFrontend } from "../frontends/frontend.ts";
import { selectsService } from "../frontends/select-pods.ts";
import {
  listFrontendKeys,
  listHeldPorts,
  listRulesOf,
  servicesByHost,
} from "../routes/backends.ts";

export const httpsPort = 443;

type PortRoute = {
  readonly name: string;
  /** The container port. A route that names a missing port may mean any of them. */
  readonly port: number | undefined;
  /** Whether it turns some clients away. */
  readonly isRestricted: boolean;
};

/** Lists the routes and placeholders that lead to a service. */
export function listPortRoutes(state: ClusterState, service: Service): readonly PortRoute[] {
  const through = listFrontendKeys(state, serviceKeyOf(service.spec)).filter((key) => {
    const frontend = findFrontend(state, key);
    return frontend === undefined || selectsService(state, frontend, service);
  });
  const routes: PortRoute[] = [];
  for (const rule of listRulesOf(state, service, through)) {
    if (!forwardsToReplicas(rule)) continue;
    const name = hostRouteName(rule);
    const isShared = rule.options?.weight !== undefined;
    const isRestricted =
      turnsClientsAway(rule.options) ||
      (isShared && hasRestrictedClaim(state, { host: rule.host, name }));
    routes.push({ name, port: rule.port, isRestricted });
  }
  for (const held of listHeldPorts(state, service, through))
    routes.push({ ...held, isRestricted: true });
  return routes;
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

/**
 * Whether a published port leads where the route does. On the HTTPS port, the proxy passes on TLS
 * for the service's own host names, to any target.
 */
export function bypasses(port: PortSpec, route: PortRoute): boolean {
  if (port.protocol !== "tcp") return false;
  return coversTarget(port, route.port ?? port.target) || coversPort(port, httpsPort);
}
