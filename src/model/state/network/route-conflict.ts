import type { ServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import type { ErrorFields } from "../../reasons/codes.ts";
import {
  formatPortClaim,
  mayShareRoute,
  PortClaims,
  type RouteClaim,
  type ServiceSpec,
} from "../../spec/index.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import { publishedByFrontends } from "../frontends/frontend.ts";
import { describeObject, type ObjectWith } from "../objects/stored-object.ts";
import { activeRules } from "../routes/active-rules.ts";

/**
 * Finds the first published port, or ingress host and path, that a submitted service would take
 * from another service. Weighted rules may share a route.
 */
export function findRouteConflict(
  services: ReadonlyMap<ServiceKey, Service>,
  submitted: ReadonlySet<ServiceKey>,
): (ErrorFields & { readonly message: string }) | undefined {
  const ports = new PortClaims<ServiceKey>();
  const hosts = new Map<string, RouteClaim & { readonly key: ServiceKey }>();
  const exposed = [...services].filter(
    ([, { spec }]) => spec.ports.length + spec.ingress.length > 0,
  );
  // Existing services come first and keep their addresses. Ties are broken by key.
  const ordered = exposed.sort(
    ([a], [b]) => Number(submitted.has(a)) - Number(submitted.has(b)) || compareText(a, b),
  );
  for (const [key, { spec }] of ordered) {
    const taken = (address: string, owner: ServiceKey, remedy: string) => {
      const summary = `Service ${key} cannot have ${address}: service ${owner} has it`;
      const message = `${summary}. ${remedy}, or remove that service: skein rm ${owner}`;
      return {
        reason: "address_taken",
        message,
        details: { service: key, owner, summary, remedy },
      } as const;
    };
    for (const port of spec.ports) {
      const [owner] = ports.findConflicts(port);
      if (owner !== undefined)
        return taken(`the published port ${formatPortClaim(port)}`, owner, "Publish another port");
      ports.add(port, key);
    }
    for (const rule of spec.ingress) {
      const route = rule.host + rule.path;
      const owner = hosts.get(route);
      if (owner !== undefined && !mayShareRoute(owner, { spec, rule }))
        return taken(
          `the host name and path ${route}`,
          owner.key,
          "Choose another host name or path",
        );
      hosts.set(route, { key, spec, rule });
    }
  }
  return undefined;
}

/** Returns an error message for the first port of these services that a frontend publishes. */
export function checkFrontendPorts(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): string | undefined {
  const claims = new PortClaims<ServiceKey>();
  for (const spec of specs) {
    for (const port of [...spec.ports, ...spec.template.hostPorts])
      claims.add(port, serviceKeyOf(spec));
  }
  for (const { frontend, port } of publishedByFrontends(state)) {
    const [key] = claims.findConflicts(port);
    if (key !== undefined)
      return `Service ${key} cannot have the published port ${formatPortClaim(port)}: the Kubernetes ${describeObject(frontend)} has it. Publish another port, or change that Service.`;
  }
  return undefined;
}

const servicesByRoute = groupIndex(
  ({ spec }: Service) => spec.ingress.map(hostRouteName),
  (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
);

/** Describes a host and path that a route record would take from a service. */
export function findServiceConflict(
  { services }: ClusterState,
  route: ObjectWith<"route">,
): string | undefined {
  for (const rule of route.record.rules) {
    const [owner] = servicesByRoute(services).get(hostRouteName(rule)) ?? [];
    if (owner !== undefined && !rule.isFallback)
      return describeTaken(
        describeObject(route),
        hostRouteName(rule),
        `service ${serviceKeyOf(owner.spec)}`,
      );
  }
  return undefined;
}

/** Describes a host and path that one of the services would take from a route record. */
export function findRecordConflict(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): string | undefined {
  for (const spec of specs) {
    for (const name of spec.ingress.map(hostRouteName)) {
      const rule = activeRules(state).get(name);
      // A rule can inherit a host from its gateway. It then gives way to the service that has it.
      if (rule !== undefined && !rule.isFallback && !servicesByRoute(state.services).has(name))
        return describeTaken(`Service ${serviceKeyOf(spec)}`, name, describeObject(rule.object));
    }
  }
  return undefined;
}

function describeTaken(claimant: string, route: string, holder: string): string {
  return `${claimant} cannot have the host name and path ${route}: ${holder} has it. Choose another host name or path, or remove it there.`;
}
