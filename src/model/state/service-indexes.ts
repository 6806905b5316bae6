// Parts of all services, for controllers that depend on nothing else. Each map keeps its identity
// while other parts change, as they do when a service is scaled. Their order is unspecified.

import type { ServiceKey } from "../../lib/index.ts";
import { selectIndex } from "../../lib/map-index.ts";
import { mountsOf } from "../spec/index.ts";
import type { ClusterState, Service } from "./cluster-state.ts";

/** Defines such a map. It omits the services for which `select` returns undefined. */
export function selectFromServices<T>(
  select: (service: Service) => T | undefined,
): (state: Pick<ClusterState, "services">) => ReadonlyMap<ServiceKey, T> {
  const index = selectIndex<ServiceKey, Service, T>(select);
  return ({ services }) => index(services);
}

export const templatesByService = selectFromServices(({ templates }) => templates);

export const servicesWithMounts = selectFromServices((service) =>
  mountsOf(service.spec.template).length > 0 ? service : undefined,
);
