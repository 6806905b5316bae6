// Finds the open routes that bypass a restricted one, since routes do not inherit restrictions.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { listRestrictions } from "../../../model/spec/network/restrictions.ts";
import { findFrontend, findFrontendPort } from "../../../model/state/frontends/frontend.ts";
import { type ClusterState, serviceKeyOf } from "../../../model/state/index.ts";
import { activeRules } from "../../../model/state/routes/active-rules.ts";
import {
  findServiceBackend,
  listAllRules,
  listRestrictedRules,
  type OwnedRoute,
} from "../../../model/state/routes/backends.ts";
import { findAuthenticator, isPathPrefix, stripTrailingSlash } from "../../../proxy/index.ts";
import { createRouteFinder, isPlaceholderRoute, isRestricted } from "./opened-routes.ts";
import { isVisible, type ProposedChange } from "./proposed-change.ts";

type Bypass = {
  readonly open: OwnedRoute;
  readonly restricted: OwnedRoute;
  /** `subpath` takes paths away from the restricted route. `backend` reaches the same pages. */
  readonly kind: "subpath" | "backend";
};

/** A service with its own ACME client needs this path to be open. */
const acmePath = "/.well-known/acme-challenge";

/** Describes the bypasses that the change creates, and those of the services that it submits. */
export function describeSiblingRoutes(change: ProposedChange): readonly string[] {
  const { before, after, services } = change;
  if (services.size === 0 && activeRules(before) === activeRules(after)) return [];
  const bypasses = listBypasses(change, after);
  if (bypasses.length === 0) return [];
  const known = new Set(listBypasses(change, before).map(describeBypass));
  return bypasses.flatMap((bypass) => {
    const message = describeBypass(bypass);
    const isSubmitted = services.has(bypass.open.key) || services.has(bypass.restricted.key);
    return isSubmitted || !known.has(message) ? message : [];
  });
}

function describeBypass({ open, restricted, kind }: Bypass): string {
  const cause =
    kind === "subpath" ? "routes do not inherit them" : "it leads to the same port of the service";
  const confirmation =
    open.rule.object === undefined
      ? '`allow: [0.0.0.0/0, "::/0"]`'
      : 'the allowlist-source-range "0.0.0.0/0,::/0" on an Ingress';
  return `The open route ${hostRouteName(open.rule)} bypasses the restrictions of ${hostRouteName(restricted.rule)}: ${cause}. Restrict it too, or confirm that it is public with ${confirmation}.`;
}

/** Lists at most one bypass for each open route. Only routes of one namespace are compared. */
function listBypasses(change: ProposedChange, state: ClusterState): readonly Bypass[] {
  const namespaceOf = ({ key }: OwnedRoute) => splitServiceKey(key).namespace;
  const restrictedRoutes = listRestrictedRules(state)
    .filter((route) => isRestricted(route) && !isPlaceholderRoute(state, route))
    .filter(({ key }) => isVisible(change, splitServiceKey(key)));
  const byNamespace = Map.groupBy(restrictedRoutes, namespaceOf);
  if (byNamespace.size === 0) return [];
  const findRoute = createRouteFinder(state);
  const isServedBy = ({ rule }: OwnedRoute, path: string) => {
    const route = findRoute({ host: rule.host, path });
    if (route === undefined || isRestricted(route)) return false;
    return hostRouteName(route.rule) === hostRouteName(rule);
  };

  const bypasses: Bypass[] = [];
  for (const open of listAllRules(state)) {
    const siblings = byNamespace.get(namespaceOf(open));
    if (siblings === undefined || !isOpenByDefault(open)) continue;
    for (const restricted of siblings) {
      const subpath = findSubpath(state, open, restricted);
      const path = subpath ?? findPathToSamePages(state, open, restricted);
      // Another route may get that path, and a weighted route inherits its restrictions.
      if (path === undefined || !isServedBy(open, path)) continue;
      bypasses.push({ open, restricted, kind: subpath === undefined ? "backend" : "subpath" });
      break;
    }
  }
  return bypasses;
}

/** A route with an `allow` for everyone is open on purpose, and a redirect serves nothing. */
function isOpenByDefault({ rule: { path, options = {} } }: OwnedRoute): boolean {
  if (listRestrictions(options).length > 0) return false;
  if (options.redirect !== undefined || options.redirectParts !== undefined) return false;
  return !isPathPrefix(acmePath, path);
}

/** Returns the path of `open` if `restricted` would otherwise get its requests. */
function findSubpath(
  state: ClusterState,
  open: OwnedRoute,
  restricted: OwnedRoute,
): string | undefined {
  const { host, path, isExact } = restricted.rule;
  if (isExact || host !== open.rule.host || !isPathPrefix(path, open.rule.path)) return undefined;
  // Users must reach the authenticator's own pages to sign in.
  const authenticator = findAuthenticator(state, restricted.key, restricted.rule);
  if (authenticator && resolveKey(state, authenticator.key) === resolveKey(state, open.key))
    return undefined;
  return open.rule.path;
}

/** Returns a path on the host of `open` that the replicas cannot tell from one of `restricted`. */
function findPathToSamePages(
  state: ClusterState,
  open: OwnedRoute,
  restricted: OwnedRoute,
): string | undefined {
  if (resolveKey(state, open.key) !== resolveKey(state, restricted.key)) return undefined;
  if (resolvePort(state, open) !== resolvePort(state, restricted)) return undefined;
  const openPrefix = forwardedPrefix(open);
  const restrictedPrefix = forwardedPrefix(restricted);
  if (isPathPrefix(restrictedPrefix, openPrefix)) return open.rule.path;
  if (!isPathPrefix(openPrefix, restrictedPrefix)) return undefined;
  const rest = restrictedPrefix.slice(stripTrailingSlash(openPrefix).length);
  return stripTrailingSlash(open.rule.path) + rest;
}

/** The route's path as its replicas receive it. */
function forwardedPrefix({ rule: { path, options } }: OwnedRoute): string {
  if (options?.rewrite !== undefined) return options.rewrite;
  return options?.stripsPrefix ? "/" : path;
}

/** An Ingress can lead to a Compose service, under the key of a frontend. */
function resolveKey(state: ClusterState, key: ServiceKey): ServiceKey {
  const service = findServiceBackend(state, key);
  return service === undefined ? key : serviceKeyOf(service.spec);
}

/** An Ingress can give a frontend's port by name or by number. */
function resolvePort(state: ClusterState, { key, rule }: OwnedRoute): number | string | undefined {
  if (rule.backendPort === undefined) return rule.port;
  const frontend = findFrontend(state, key);
  if (frontend === undefined) return rule.backendPort;
  return findFrontendPort(frontend.record, rule.backendPort)?.target;
}
