// Finds the restricted routes that a change would serve to everyone, for every kind of manifest.

import { splitServiceKey } from "../../../lib/index.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { turnsClientsAway } from "../../../model/spec/network/restrictions.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { findObject } from "../../../model/state/objects/stored-object.ts";
import {
  listAllRules,
  listFrontendKeys,
  listRestrictedRules,
  type OwnedRoute,
} from "../../../model/state/routes/backends.ts";
import { isPlaceholder } from "../../../model/state/routes/placeholders.ts";
import { type HostRoute, HostRouter } from "../../../proxy/index.ts";

/** Returns a function that finds the route that gets the requests for a host and path. */
export function createRouteFinder(state: ClusterState) {
  // Restricted rules come first, since the others of a weighted route inherit from them.
  const routes = [...listRestrictedRules(state), ...listAllRules(state)];
  const router = new HostRouter<OwnedRoute>(routes.map((value) => ({ ...value.rule, value })));
  return ({ host, path }: Pick<HostRoute, "host" | "path">) => router.match(host, path)?.value;
}

export function isPlaceholderRoute(state: ClusterState, { rule }: OwnedRoute): boolean {
  return rule.object !== undefined && isPlaceholder(findObject(state, rule.object));
}

/** Whether `next`, which takes over the requests of `old`, serves to everyone what that restricted. */
export function opensRoute(state: ClusterState, old: OwnedRoute, next: OwnedRoute): boolean {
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
export function isRestricted({ rule }: OwnedRoute): boolean {
  return turnsClientsAway(rule.options);
}
