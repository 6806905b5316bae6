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

type OpenedRoute = {
  readonly old: OwnedRoute;
  /** The route that takes over its requests, which may be a broader one. */
  readonly next: OwnedRoute;
};

export function listOpenedRoutes(
  before: ClusterState,
  after: ClusterState,
): readonly OpenedRoute[] {
  const identify = ({ key, rule }: OwnedRoute) => `${key} ${hostRouteName(rule)}`;
  const kept = new Set(listRestrictedRules(after).filter(isRestricted).map(identify));
  const lost = listRestrictedRules(before)
    .filter((route) => !kept.has(identify(route)) && !isPlaceholderRoute(before, route))
    .toArray();
  if (lost.length === 0) return [];
  const findRoute = createRouteFinder(after);
  return lost.flatMap((old) => {
    const next = findRoute(old.rule);
    return next !== undefined && opensRoute(after, old, next) ? { old, next } : [];
  });
}

/** `confirmation` continues "Keep the restriction, or confirm ". */
export function describeOpening(subject: string, confirmation: string): string {
  return `${subject} is restricted, and this change would open it to everyone. Keep the restriction, or confirm ${confirmation}`;
}

/** Whether `next`, which takes over the requests of `old`, serves to everyone what that restricted. */
function opensRoute(state: ClusterState, old: OwnedRoute, next: OwnedRoute): boolean {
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
