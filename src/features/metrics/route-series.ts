// Relates request metrics to services. The proxy counts the requests for pods by their frontend.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { SeriesKey } from "../../lib/stats/history.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { exposureOf, listExposures } from "../../model/state/network/exposure.ts";
import { listFrontendKeys } from "../../model/state/routes/backends.ts";
import { listHttpRouteNames } from "../../proxy/index.ts";

/** Lists the counted routes of a service or frontend. */
export function listRouteNames(state: ClusterState, key: ServiceKey): readonly string[] {
  const { routes, ports } = exposureOf(state, key);
  return listHttpRouteNames(
    routes,
    ports.map(({ port }) => port),
  );
}

export function listRouteSeries(state: ClusterState): readonly SeriesKey[] {
  return listExposures(state).flatMap(({ key: service }) =>
    listRouteNames(state, service).map((name) => ({ service, name })),
  );
}

/** The keys under which the requests of `NAMESPACE/NAME` are counted. Services may share one. */
export function listTrafficKeys(state: ClusterState, service: string): readonly ServiceKey[] {
  const [namespace = "", name = ""] = service.split("/");
  const key = serviceKey(namespace, name);
  return [key, ...listFrontendKeys(state, key)];
}
