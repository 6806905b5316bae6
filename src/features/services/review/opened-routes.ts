// Finds the restricted routes that a change would serve to everyone, for every kind of manifest.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { turnsClientsAway } from "../../../model/spec/network/restrictions.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { findObject } from "../../../model/state/objects/stored-object.ts";
import type { ActiveRule } from "../../../model/state/routes/active-rules.ts";
import {
  listAllRules,
  listFrontendKeys,
  listRestrictedRules,
} from "../../../model/state/routes/backends.ts";
import { isPlaceholder } from "../../../model/state/routes/placeholders.ts";
import { type HostRoute, HostRouter } from "../../../proxy/index.ts";

export type Route = {
  /** The service or frontend behind it. */
  readonly key: ServiceKey;
  /** A service's own rule has the container's port, and any other its object and backend's port. */
  readonly rule: Pick<HostRoute, "host" | "path" | "options"> &
    Partial<Pick<ActiveRule, "isExact" | "object" | "usersSecret">> & {
      readonly port?: number;
      readonly backendPort?: number | string | undefined;
    };
};

/** Returns a function that finds the route that gets the requests for a host and path. */
export function createRouteFinder(state: ClusterState) {
  // Restricted rules come first, since the others of a weighted route inherit from them.
  const routes = [...listRestrictedRules(state), ...listAllRules(state)];
  const router = new HostRouter<Route>(routes.map((value) => ({ ...value.rule, value })));
  return ({ host, path }: Pick<HostRoute, "host" | "path">) => router.match(host, path)?.value;
}

export function isPlaceholderRoute(state: ClusterState, { rule }: Route): boolean {
  return rule.object !== undefined && isPlaceholder(findObject(state, rule.object));
}

/** Whether `next`, which takes over the requests of `old`, serves to everyone what that restricted. */
export function opensRoute(state: ClusterState, old: Route, next: Route): boolean {
  if (!isRestricted(old) || isRestricted(next)) return false;
  if (splitServiceKey(next.key).namespace !== splitServiceKey(old.key).namespace) return false;
  if (next.key === old.key || hostRouteName(next.rule) === hostRouteName(old.rule)) return true;
  // A broader route to another application exposes nothing.
  return state.services.keys().some((service) => {
    const keys = [service, ...listFrontendKeys(state, service)];
    return keys.includes(old.key) && keys.includes(next.key);
  });
}

/** Whether the route turns some clients away. */
export function isRestricted({ rule }: Route): boolean {
  return turnsClientsAway(rule.options);
}
