// Relates routes to the container ports that they lead to. `apply` reads this, so a change of the
// rules needs a new cluster version.

import type { PortSpec } from "../../spec/index.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import type { PortRoute } from "../../spec/network/ingress-spec.ts";
import { coversPort } from "../../spec/network/port-claims.ts";
import { turnsClientsAway } from "../../spec/network/restrictions.ts";
import { forwardsToReplicas } from "../../spec/service-queries.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findFrontend } from "../frontends/frontend.ts";
import type { FrontendPort } from "../frontends/frontend-record.ts";
import { selectsTemplate } from "../frontends/select-pods.ts";
import {
  listFrontendKeys,
  listHeldPorts,
  listRulesOf,
  servicesByHost,
} from "../routes/backends.ts";

export const httpsPort = 443;

/** A restricted route turns some clients away. */
export type CurrentRoute = PortRoute & { readonly isRestricted: boolean };

/** Lists the routes and placeholders that lead to a service. */
export function listPortRoutes(
  state: ClusterState,
  service: Service,
  through = listFrontendKeys(state, serviceKeyOf(service.spec)),
): readonly CurrentRoute[] {
  const routes: CurrentRoute[] = [];
  const add = (name: string, port: number | undefined, isRestricted: boolean) => {
    const portName = service.spec.template.sandbox?.ports.find(
      (each) => each.port === port && each.protocol === "tcp",
    )?.name;
    routes.push({ name, ...(port && { port }), ...(portName && { portName }), isRestricted });
  };
  for (const rule of listRulesOf(state, service, through)) {
    if (!forwardsToReplicas(rule)) continue;
    const name = hostRouteName(rule);
    const isShared = rule.options?.weight !== undefined;
    const isRestricted =
      turnsClientsAway(rule.options) ||
      (isShared && hasRestrictedClaim(state, { host: rule.host, name }));
    add(name, rule.port, isRestricted);
  }
  for (const { name, port } of listHeldPorts(state, service, through)) add(name, port, true);
  return routes;
}

/** Omits the routes that lead only to earlier revisions or relabeled pods, which no backup has. */
export function listLastingRoutes(state: ClusterState, service: Service): readonly CurrentRoute[] {
  const through = listFrontendKeys(state, serviceKeyOf(service.spec)).filter((key) => {
    const frontend = findFrontend(state, key);
    return frontend === undefined || selectsTemplate(frontend, service);
  });
  return listPortRoutes(state, service, through);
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
  const { protocol, target, count = 1 } = port;
  const { port: routed = target } = route;
  if (protocol !== "tcp") return false;
  return (target <= routed && routed < target + count) || coversPort(port, httpsPort);
}

/** Like {@link bypasses}, for a frontend that may have no pods to resolve its target now. */
export function frontendBypasses(
  { protocol, target }: FrontendPort,
  published: number | undefined,
  { port, portName }: PortRoute,
): boolean {
  if (protocol !== "tcp") return false;
  return target === (port ?? target) || target === portName || published === httpsPort;
}
