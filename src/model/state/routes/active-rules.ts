// Resolves all route records into the rules that are in force: one for each host and path.

import type { ServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import type { IngressRule } from "../../spec/index.ts";
import { intersectRanges } from "../../spec/network/allow-list.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import { automationsOf } from "../automation/records.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import { frontendKey } from "../frontends/frontend.ts";
import {
  type ObjectName,
  type ObjectWith,
  objectKey,
  recordsOf,
} from "../objects/stored-object.ts";
import { sameValue } from "../same-value.ts";
import { attachRoute, hasGateway, intersectHosts } from "./attachment.ts";
import { allowedByClasses, allowedByParents } from "./route-classes.ts";
import type { RouteRule, RouteTarget } from "./route-record.ts";

/** What certificates and URLs depend on, in a rule of a service or of a route record. */
export type HostRule = Pick<IngressRule, "host" | "path" | "https"> & {
  readonly tlsSecret?: ObjectName;
  /** All its listeners are HTTPS, so a missing certificate does not leave it to plain HTTP. */
  readonly isHttpsOnly?: true;
};

export type ActiveRule = HostRule & Omit<RouteRule, "tls"> & { readonly object: ObjectName };

type ActiveRules = ReadonlyMap<string, ActiveRule>;
type Resolved = { readonly inputs: readonly unknown[]; readonly rules: ActiveRules };

/** Every node plans each target of each rule. */
export const maxRouteTargets = 2_000;

const noRules: ActiveRules = new Map();
const cache = new WeakMap<object, Resolved>();
let latest = noRules;

/**
 * Returns the rules by {@link hostRouteName}, in no particular order. The oldest object wins a
 * contested route. Unchanged rules keep their identity, so the result is cheap to diff.
 */
export function activeRules(state: ClusterState): ActiveRules {
  const routes = recordsOf(state, "route");
  if (routes.size === 0) return noRules;
  const gateways = recordsOf(state, "gateway");
  const inputs = [
    gateways,
    gateways.size > 0 && recordsOf(state, "namespace"),
    automationsOf(state, "routeClass"),
    state.https?.issuer,
  ];
  const cached = cache.get(routes);
  if (cached?.inputs.every((input, i) => input === inputs[i])) return cached.rules;
  const winners = new Map<string, ActiveRule>();
  for (const rule of [...routes.values()]
    .sort(byAge)
    .flatMap((each) => resolveRules(state, each))) {
    const rival = winners.get(hostRouteName(rule));
    if (rival === undefined || (rival.isFallback && !rule.isFallback))
      winners.set(hostRouteName(rule), rule);
  }
  const draft = editMap(latest);
  for (const name of latest.keys()) if (!winners.has(name)) draft.delete(name);
  for (const [name, rule] of winners) if (!sameValue(latest.get(name), rule)) draft.set(name, rule);
  latest = draft.finish();
  cache.set(routes, { inputs, rules: latest });
  return latest;
}

export function byAge(a: ObjectWith<"route">, b: ObjectWith<"route">): number {
  return a.createdAtMs - b.createdAtMs || compareText(objectKey(a), objectKey(b));
}

/** The rules of one route, with the host names, certificates and classes from its gateways. */
export function resolveRules(
  state: ClusterState,
  route: ObjectName & Pick<ObjectWith<"route">, "record">,
): readonly ActiveRule[] {
  const { kind, namespace, name, record } = route;
  const object = { kind, namespace, name };
  const resolveOwnRules = (allowed: readonly string[] | undefined) =>
    record.rules.map(({ tls, ...rule }) => ({
      ...rule,
      object,
      targets: restrictTargets(rule.targets, allowed),
      ...resolveTls(tls, namespace),
    }));
  if (record.parents === undefined) return resolveOwnRules(allowedByClasses(state, record.classes));
  const listeners = record.parents
    .flatMap((parent) =>
      attachRoute(state, route, parent).listeners.map((each) => ({ ...each, parent })),
    )
    // The most specific listener supplies the certificate.
    .sort((a, b) => b.host.replace("*", "").length - a.host.replace("*", "").length);
  if (listeners.length === 0) {
    // Without its rules, a broader route would get the paths that a missing gateway has restricted.
    const missing = record.parents.filter((parent) => !hasGateway(state, parent));
    const wasRestricted = missing.some((parent) => allowedByParents(state, [parent]) !== undefined);
    return wasRestricted ? resolveOwnRules([]) : [];
  }
  const resolveHost = (pattern: string) => {
    const hosts = new Set(listeners.flatMap(({ host }) => intersectHosts(pattern, host) ?? []));
    return [...hosts].map((host) => {
      const serving = listeners.filter((each) => intersectHosts(host, each.host) === host);
      const secure = serving.find((each) => each.tls);
      const redirects = serving.every((each) => each.tls);
      const tls = secure && { ...secure.tls, redirects };
      const allowed = allowedByParents(
        state,
        serving.map(({ parent }) => parent),
      );
      // Without an issuer the cluster serves no HTTPS, and leaves that to a proxy in front.
      const isHttpsOnly = redirects && state.https?.issuer !== "off";
      return {
        host,
        allowed,
        ...(isHttpsOnly && { isHttpsOnly }),
        ...resolveTls(tls, secure?.parent.namespace ?? namespace),
      };
    });
  };
  const resolved = new Map<string, ReturnType<typeof resolveHost>>();
  let targets = 0;
  return record.rules.flatMap((rule) => {
    const hosts = resolved.getOrInsertComputed(rule.host, resolveHost);
    targets += hosts.length * rule.targets.length;
    // A gateway can multiply the rules after the route was accepted.
    if (targets > maxRouteTargets) return [];
    return hosts.map(({ allowed, ...host }) => ({
      ...rule,
      object,
      ...host,
      targets: restrictTargets(rule.targets, allowed),
    }));
  });
}

function restrictTargets(
  targets: RouteTarget[],
  allowed: readonly string[] | undefined,
): RouteTarget[] {
  if (allowed === undefined) return targets;
  return targets.map((target) => ({
    ...target,
    options: { ...target.options, allow: intersectRanges(target.options?.allow, allowed) },
  }));
}

function resolveTls(
  tls: RouteRule["tls"],
  namespace: string,
): Pick<HostRule, "https" | "tlsSecret"> {
  if (tls === undefined) return { https: { mode: "off" } };
  const { secret, ...https } = tls;
  return { https, ...(secret && { tlsSecret: { kind: "Secret", namespace, name: secret } }) };
}

/** The frontend of a target. One that forwards nothing goes by the name of its route. */
export function backendKeyOf({ object }: ActiveRule, { backend }: RouteTarget): ServiceKey {
  return frontendKey(object.namespace, (backend ?? object).name);
}

function byName(a: ActiveRule, b: ActiveRule): number {
  return compareText(hostRouteName(a), hostRouteName(b));
}

export const rulesByBackend = groupIndex(
  (rule: ActiveRule) => rule.targets.map((target) => backendKeyOf(rule, target)),
  byName,
);

export const rulesByHost = groupIndex(({ host }: ActiveRule) => [host], byName);
