// Finds the frontends and services whose routes may differ between two states.

import type { ServiceKey } from "../../../lib/index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { frontendKey } from "../frontends/frontend.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { activeRules, rulesByBackend } from "./active-rules.ts";
import { listBackends, placeholdersByBackend, servicesByHost } from "./backends.ts";

/** Lists the frontends whose records have changed, or the rules that lead to them. */
export function listEditedFrontends(
  before: ClusterState,
  after: ClusterState,
): readonly ServiceKey[] {
  const routesOf = (state: ClusterState) => rulesByBackend(activeRules(state));
  const edited = diffMaps(recordsOf(before, "frontend"), recordsOf(after, "frontend")).flatMap(
    (change) => change.after ?? change.before ?? [],
  );
  return [
    ...edited.map(({ namespace, name }) => frontendKey(namespace, name)),
    ...diffMaps(routesOf(before), routesOf(after)).map(({ key }) => key),
    ...diffMaps(placeholdersByBackend(before), placeholdersByBackend(after)).map(({ key }) => key),
  ];
}

/**
 * Lists the services whose routes may have been restricted or opened: by their own spec, a frontend,
 * a route record or class, or another service of a weighted route.
 */
export function listServicesWithChangedRoutes(
  before: ClusterState,
  after: ClusterState,
): readonly ServiceKey[] {
  const services = listEditedFrontends(before, after).flatMap((key) =>
    [before, after].flatMap((state) => listBackends(state, key)),
  );
  for (const change of diffMaps(before.services, after.services)) {
    if (change.before?.spec === change.after?.spec) continue;
    if (change.after !== undefined) services.push(change.after);
    const rules = [change.before, change.after].flatMap((each) => each?.spec.ingress ?? []);
    for (const { host } of rules.filter(({ options }) => options?.weight !== undefined))
      services.push(...(servicesByHost(after.services).get(host) ?? []));
  }
  return services.map(({ spec }) => serviceKeyOf(spec));
}
