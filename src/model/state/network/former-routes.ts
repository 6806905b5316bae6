// Decides which restricted routes a service or frontend must remember after a change, so that its
// ports stay private. `apply` stores the result.

import type { FormerRoute } from "../../spec/network/ingress-spec.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import { type Frontend, findFrontend, frontendKey } from "../frontends/frontend.ts";
import {
  bypasses,
  type Exposure,
  hadRoute,
  leadsTo,
  listFrontendExposures,
  listLastingRoutes,
  listPortRoutes,
  type PortRoute,
  toOwnExposure,
} from "./port-routes.ts";
import { listLimitedFrontendPorts, listLimitedPorts, listOwnPorts } from "./private-ports.ts";

export function listServiceFormerRoutes(
  before: ClusterState,
  after: ClusterState,
  service: Service,
): FormerRoute[] {
  const key = serviceKeyOf(service.spec);
  // A restored spec brings its own.
  const stored = [service, service.spec].flatMap(({ formerRoutes = [] }) => formerRoutes);
  const found = [before, after].flatMap((state) => {
    const version = state.services.get(key);
    if (version === undefined) return [];
    const limited = listLimitedPorts(state, version, listAllPorts(version));
    return listCauses(
      state,
      limited.map(({ port }) => toOwnExposure(version, port)),
      stored,
    );
  });
  const exposures = listAllPorts(service).map((port) => toOwnExposure(service, port));
  return selectNeeded(after, exposures, { stored, found });
}

export function listFrontendFormerRoutes(
  before: ClusterState,
  after: ClusterState,
  frontend: Frontend,
): FormerRoute[] {
  const key = frontendKey(frontend.namespace, frontend.name);
  // A write replaces the record, and a restored one brings its own.
  const stored = (findFrontend(before, key) ?? frontend).record.formerRoutes ?? [];
  const found = [before, after].flatMap((state) => {
    const version = findFrontend(state, key);
    if (version === undefined || listLimitedFrontendPorts(state, version).length === 0) return [];
    return listCauses(state, listFrontendExposures(state, version), stored);
  });
  return selectNeeded(after, listFrontendExposures(after, frontend), { stored, found });
}

/** Old tasks still listen on the host ports of their templates, and a rollback brings them back. */
function listAllPorts({ spec, templates }: Service) {
  return [...listOwnPorts(spec), ...templates.values().flatMap(({ hostPorts }) => hostPorts)];
}

/** Lists the routes, current or former, that keep these ports private, with their present numbers. */
function listCauses(
  state: ClusterState,
  exposures: readonly Exposure[],
  stored: readonly FormerRoute[],
): FormerRoute[] {
  const listBypassed = createRouteLister((service) => listPortRoutes(state, service));
  return exposures.flatMap((exposure) => {
    const { published } = exposure.port;
    const inherited = stored.filter((each) => hadRoute(exposure, each));
    return exposure.backends.flatMap((backend) => {
      const restricted = listBypassed(backend).filter(({ isRestricted }) => isRestricted);
      const routes = [
        ...restricted,
        ...inherited.map(({ name, target }) => ({ name, port: target })),
      ];
      return routes.map(({ name, port }) => ({
        name,
        ...(published && { published }),
        target: port && leadsTo(backend.port, port) ? port : backend.port.target,
      }));
    });
  });
}

/**
 * A port needs no former route if a restricted one leads there, or an open one of the same name,
 * which says that everyone is meant. A stored route outlasts its port, which a rollback may bring
 * back. The result is sorted, since nodes find routes in different orders.
 */
function selectNeeded(
  state: ClusterState,
  exposures: readonly Exposure[],
  { stored, found }: Readonly<Record<"stored" | "found", readonly FormerRoute[]>>,
): FormerRoute[] {
  const listBypassed = createRouteLister((service) => listLastingRoutes(state, service));
  const hasRoute = ({ backends }: Exposure, test: (route: PortRoute) => boolean) =>
    backends.some((backend) => listBypassed(backend).some(test));
  const isNeeded = (former: FormerRoute) => {
    const similar = exposures.filter((each) => hadRoute(each, former));
    if (similar.length === 0) return stored.includes(former);
    const same = similar.filter(
      ({ port, backends }) =>
        port.published === former.published &&
        backends.some((each) => leadsTo(each.port, former.target)),
    );
    const isUnguarded = (each: Exposure) => !hasRoute(each, ({ isRestricted }) => isRestricted);
    const isOpened = (each: Exposure) =>
      hasRoute(each, ({ name, isRestricted }) => name === former.name && !isRestricted);
    return (same.length > 0 ? same : similar).some(isUnguarded) && !similar.some(isOpened);
  };
  const byId = new Map(
    [...found, ...stored].map((each) => [`${each.name} ${each.published} ${each.target}`, each]),
  );
  return [...byId]
    .sort(([a], [b]) => compareText(a, b))
    .map(([, route]) => route)
    .filter(isNeeded);
}

/**
 * Returns a function that lists the routes which a port bypasses. It omits those that name a missing
 * port, as any route does for a moment while its ports are renamed.
 */
function createRouteLister(listRoutes: (service: Service) => readonly PortRoute[]) {
  const cache = new Map<Service, readonly PortRoute[]>();
  return ({ service, port }: Exposure["backends"][number]) =>
    cache
      .getOrInsertComputed(service, listRoutes)
      .filter((route) => route.port !== undefined && bypasses(port, route));
}
