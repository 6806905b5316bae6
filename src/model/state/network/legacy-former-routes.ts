// Release 0.6 kept a port private after its restricted route was gone. An upgrade opens no port, so
// those `formerRoutes` stay in force until a deploy replaces the spec or record that has them.

import { editMap } from "../../../lib/persistent-map.ts";
import type { PortSpec, ServiceSpec } from "../../spec/index.ts";
import type { FormerRoute } from "../../spec/network/ingress-spec.ts";
import { coversPort, coversTarget } from "../../spec/network/port-claims.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { clusterVersionOf } from "../fsm/cluster-version.ts";

/** Up to this cluster version, `apply` stores the routes beside the spec. */
const versionOf06 = 10;

/** Returns a service's spec with the former routes that are in force. */
export function withFormerRoutes(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  if (clusterVersionOf(state) > versionOf06) return spec;
  const formerRoutes = state.services.get(serviceKeyOf(spec))?.formerRoutes;
  const { formerRoutes: _restored, ...rest } = spec;
  return formerRoutes ? { ...rest, formerRoutes: [...formerRoutes] } : rest;
}

/** For the raise of the cluster version. */
export function moveFormerRoutesToSpecs(state: ClusterState): ClusterState {
  const services = editMap(state.services);
  for (const [key, { formerRoutes, ...service }] of state.services) {
    if (formerRoutes === undefined && service.spec.formerRoutes === undefined) continue;
    services.set(key, { ...service, spec: withFormerRoutes(state, service.spec) });
  }
  return { ...state, services: services.finish() };
}

/** A port is that of a former route if it has its published port, or leads to its container port. */
export function findFormerRoute(
  routes: readonly FormerRoute[] | undefined,
  port: PortSpec,
  backendPorts: readonly PortSpec[],
): FormerRoute | undefined {
  if (port.protocol !== "tcp") return undefined;
  return routes?.find(
    ({ published, target }) =>
      (published !== undefined && coversPort(port, published)) ||
      backendPorts.some((each) => coversTarget(each, target)),
  );
}
