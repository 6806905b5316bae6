// Orders the route objects of a manifest, which the API takes one at a time.
//
// While a route for `/` exists without the one for `/admin`, it serves `/admin` too, and without
// the restrictions of that route. So a route is written before every route that would stand in for
// it, and deleted after them.

import { type KubeObject, nameOf } from "../object.ts";
import { asObject } from "../schema/json.ts";

type Item = { readonly object: KubeObject };

/** `host` is empty for any host, and undefined if it comes from a Gateway. */
type Match = {
  readonly host: string | undefined;
  readonly segments: readonly string[];
  readonly isExact: boolean;
};

const routeKinds = ["Gateway", "HTTPRoute", "Ingress"];
const restrictingAnnotation = /\/(?:(?:allow|white)list-source-range|auth-type|auth-url)$/;

/** Returns the items in the order of applying. Only routes and gateways change places. */
export function orderRoutes<Each extends Item>(items: readonly Each[]): Each[] {
  const ordered = [...sortRoutes(items).keys()];
  return items.map((item) => (isRouteObject(item.object) ? (ordered.shift() ?? item) : item));
}

export function isRouteObject({ kind }: Pick<KubeObject, "kind">): boolean {
  return routeKinds.includes(kind);
}

/** Maps the routes and gateways, in the order of applying, to the later ones that wait for them. */
export function sortRoutes<Each extends Item>(
  items: readonly Each[],
): ReadonlyMap<Each, readonly Each[]> {
  const routes = items
    .filter(({ object }) => isRouteObject(object))
    .map((item) => ({ item, object: item.object, matches: listMatches(item.object) }));
  type Route = (typeof routes)[number];
  const mustPrecede = (first: Route, second: Route) =>
    isParentOf(first.object, second.object) ||
    first.matches.some((narrow) => second.matches.some((broad) => standsInFor(broad, narrow)));
  const awaited = new Map(
    routes.map((route) => [
      route,
      new Set(routes.filter((other) => other !== route && mustPrecede(other, route))),
    ]),
  );
  const sorted = new Map<Each, readonly Each[]>();
  while (awaited.size > 0) {
    const remaining = [...awaited.keys()];
    const next = remaining.find((route) => awaited.get(route)?.size === 0) ?? breakCycle(remaining);
    awaited.delete(next);
    const followers: Each[] = [];
    for (const [route, others] of awaited) if (others.delete(next)) followers.push(route.item);
    sorted.set(next.item, followers);
  }
  return sorted;
}

/**
 * Two objects may stand in for each other, as one for `/` and `/admin/health` and one for `/admin`
 * do. A restricted one goes first, and otherwise the one that takes the least.
 */
function breakCycle<Route extends Item & { readonly matches: readonly Match[] }>(
  routes: readonly Route[],
): Route {
  const restricted = routes.filter(({ object }) =>
    Object.keys(object.metadata?.annotations ?? {}).some((key) => restrictingAnnotation.test(key)),
  );
  const depthOf = ({ matches }: Route) => Math.min(...matches.map((m) => m.segments.length));
  return (restricted.length > 0 ? restricted : routes).reduce((best, route) =>
    depthOf(route) > depthOf(best) ? route : best,
  );
}

/** A gateway's class restricts its routes. */
function isParentOf(gateway: KubeObject, route: KubeObject): boolean {
  if (gateway.kind !== "Gateway") return false;
  const parents = listObjects(specOf(route)["parentRefs"]);
  return parents.some((parent) => parent["name"] === nameOf(gateway));
}

/** Whether `broad` gets requests that go to `narrow` once that exists. */
function standsInFor(broad: Match, narrow: Match): boolean {
  const isSameHost =
    broad.host === narrow.host || broad.host === undefined || narrow.host === undefined;
  if (isSameHost) return containsPath(broad, narrow) && !containsPath(narrow, broad);
  const isBroaderHost = broad.host === "" || broad.host === narrow.host.replace(/^[^.]+/, "*");
  return isBroaderHost && (containsPath(broad, narrow) || containsPath(narrow, broad));
}

function containsPath(outer: Match, inner: Match): boolean {
  if (outer.isExact && !(inner.isExact && inner.segments.length === outer.segments.length))
    return false;
  return outer.segments.every((segment, i) => segment === inner.segments[i]);
}

/** Reads what it can: the API reports a malformed object. */
function listMatches(object: KubeObject): readonly Match[] {
  const spec = specOf(object);
  if (object.kind === "Ingress") {
    const matches = listObjects(spec["rules"]).flatMap((rule) =>
      listObjects(asObject(rule["http"])["paths"]).map((path) =>
        toMatch(String(rule["host"] ?? ""), path["path"], path["pathType"]),
      ),
    );
    return spec["defaultBackend"] ? [...matches, toMatch("", "/", "Prefix")] : matches;
  }
  if (object.kind !== "HTTPRoute") return [];
  const { hostnames } = spec;
  const hosts = Array.isArray(hostnames) && hostnames.length > 0 ? hostnames : [undefined];
  const paths = listObjects(spec["rules"]).flatMap((rule) => {
    const matches = listObjects(rule["matches"]);
    return matches.length > 0 ? matches.map((match) => asObject(match["path"])) : [asObject({})];
  });
  return hosts.flatMap((host) =>
    paths.map((path) => toMatch(host?.toString(), path["value"], path["type"])),
  );
}

function toMatch(host: string | undefined, path: unknown, type: unknown): Match {
  const segments = String(path ?? "/").split("/");
  return { host, segments: segments.filter((each) => each !== ""), isExact: type === "Exact" };
}

function specOf(object: KubeObject) {
  return asObject(asObject(object)["spec"]);
}

function listObjects(value: unknown) {
  return Array.isArray(value) ? value.map(asObject) : [];
}
