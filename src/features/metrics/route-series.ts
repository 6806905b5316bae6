// Relates request metrics to services. The proxy counts the requests for pods by their frontend.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { SeriesKey } from "../../lib/stats/history.ts";
import {
  findFrontend,
  listPublishedPorts,
  publishedByFrontends,
} from "../../model/state/frontends/frontend.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { activeRules, rulesByBackend } from "../../model/state/routes/active-rules.ts";
import { listFrontendKeys } from "../../model/state/routes/backends.ts";
import { listHttpRouteNames } from "../../proxy/index.ts";

/** Lists the counted routes of a service or frontend. */
export function listRouteNames(state: ClusterState, key: ServiceKey): readonly string[] {
  const frontend = findFrontend(state, key);
  return listHttpRouteNames(
    state.services.get(key)?.spec ?? {
      ingress: rulesByBackend(activeRules(state)).get(key) ?? [],
      ports: frontend ? listPublishedPorts(frontend.record) : [],
    },
  );
}

export function listRouteSeries(state: ClusterState): readonly SeriesKey[] {
  const keys = new Set([
    ...state.services.keys(),
    ...rulesByBackend(activeRules(state)).keys(),
    ...publishedByFrontends(state).map(({ key }) => key),
  ]);
  return [...keys].flatMap((service) =>
    listRouteNames(state, service).map((name) => ({ service, name })),
  );
}

/** The keys under which the requests of `NAMESPACE/NAME` are counted. Services may share one. */
export function listTrafficKeys(state: ClusterState, service: string): readonly ServiceKey[] {
  const [namespace = "", name = ""] = service.split("/");
  const key = serviceKey(namespace, name);
  return [key, ...listFrontendKeys(state, key)];
}
