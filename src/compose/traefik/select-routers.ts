import { restrictionKeys } from "../../model/spec/network/restrictions.ts";
import type { TraefikRouter } from "./traefik-routers.ts";

/**
 * Decides which routers become routes, for `skein convert` and `x-ingress-from` alike. No accepted
 * router admits a request that Traefik would have given to a stricter one.
 */
export function selectRouters(
  routers: readonly TraefikRouter[],
  /** Returns an additional reason to refuse a router. */
  veto: (router: TraefikRouter) => string | undefined = () => undefined,
): {
  readonly accepted: readonly TraefikRouter[];
  readonly refused: readonly { readonly router: TraefikRouter; readonly why: string }[];
} {
  const reasons = new Map<TraefikRouter, string>();
  for (const router of routers) {
    const why = findBlocker(router) ?? veto(router);
    if (why !== undefined) reasons.set(router, why);
  }
  const refuseOverlapping = (other: TraefikRouter) => {
    for (const router of routers) {
      if (router === other || reasons.has(router)) continue;
      if (!losesRequestsTo(other, router, reasons.has(other))) continue;
      reasons.set(router, `it would also get the requests of the router \`${other.name}\``);
    }
  };
  routers.forEach(refuseOverlapping);
  // Each refusal leaves requests to broader routers. The loop also covers the keys that it adds.
  for (const router of reasons.keys()) refuseOverlapping(router);

  const accepted = routers.filter((router) => !reasons.has(router));
  const refused = routers.flatMap((router) => {
    const why = reasons.get(router);
    return why === undefined || isRedundantRedirect(router, accepted) ? [] : { router, why };
  });
  return { accepted, refused };
}

/** A router that only redirects to HTTPS is redundant if an accepted route already does that. */
function isRedundantRedirect(
  { isRedirect, matches }: TraefikRouter,
  accepted: readonly TraefikRouter[],
): boolean {
  const secure = accepted.flatMap((router) => (router.servesPlain === false ? router.matches : []));
  return (
    isRedirect &&
    matches.every(({ host }) => secure.some((each) => each.host === (host ?? each.host)))
  );
}

function findBlocker({
  blocker,
  isRedirect,
  matches,
  keys,
  port,
}: TraefikRouter): string | undefined {
  if (blocker !== undefined) return blocker;
  if (isRedirect) return "it redirects to HTTPS, which no converted router serves";
  if (matches.some(({ host, isNarrower }) => host === undefined || isNarrower)) {
    return "its rule uses more than exact `Host` names and `PathPrefix`";
  }
  const needsPort = keys.some((each) => !("redirect" in each));
  return needsPort && port === undefined ? "its port is unknown: add it to `expose`" : undefined;
}

/** An open `/` beside a guarded `/admin` would get the requests of both. */
function losesRequestsTo(other: TraefikRouter, router: TraefikRouter, isRefused: boolean): boolean {
  if (other.isRedirect && !other.mayProtect) return false;
  if (!overlaps(other, router, isRefused)) return false;
  const isSameService = other.service === router.service;
  if (!isRefused && isSameService && areEquivalent(other, router)) return false;
  if (!router.hasTls) return true;
  if (isRefused && haveDisjointEntryPoints(other, router)) return false;
  // A common pattern: a second router with the same rule redirects plain HTTP, using a middleware
  // from another file.
  const isDuplicate =
    !other.hasTls &&
    other.priority <= router.priority &&
    JSON.stringify(other.matches) === JSON.stringify(router.matches);
  return !(isDuplicate && (isRefused || isSameService));
}

function overlaps(other: TraefikRouter, router: TraefikRouter, isRefused: boolean): boolean {
  const outranks = other.priority >= router.priority;
  const countsOnAnyHost = outranks || other.service === router.service;
  return router.matches.some(({ host, path = "/" }) =>
    other.matches.some(({ host: otherHost, path: otherPath = "/" }) => {
      if (otherHost === undefined ? !countsOnAnyHost : otherHost !== host) return false;
      // For Traefik, a password on `/admin` also guards `/admin.php`.
      const guardsMore =
        !otherPath.endsWith("/") &&
        other.keys.some((keys) => restrictionKeys.some((key) => key in keys));
      if (otherPath.startsWith(path))
        return isRefused || guardsMore || otherPath === path || !outranks;
      return path.startsWith(otherPath) && outranks;
    }),
  );
}

function haveDisjointEntryPoints(
  { entryPoints: one }: TraefikRouter,
  { entryPoints: other }: TraefikRouter,
): boolean {
  return one.length > 0 && other.length > 0 && !one.some((name) => other.includes(name));
}

function areEquivalent(one: TraefikRouter, other: TraefikRouter): boolean {
  const [left, right] = [one, other].map(({ port, keys }) =>
    [port, ...new Set(keys.map((each) => JSON.stringify(each)))].join(),
  );
  return left === right;
}
