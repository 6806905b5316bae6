// Routes change at once, and containers over time. A container that was deployed with a restricted
// path must not serve that path to everyone, whichever way its release goes.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import type { IngressRule } from "../../spec/index.ts";
import { listRestrictions } from "../../spec/network/restrictions.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";
import { getsTraffic } from "../network/traffic.ts";
import type { Route } from "../routes/backends.ts";
import { tasksOf } from "../task-indexes.ts";
import { findMembership, noReleases } from "./release.ts";

/** The rule among `rules` that would serve the requests of `old`, if it lacks a restriction of that. */
export function findOpenRule(rules: readonly Route[], old: IngressRule): Route | undefined {
  const matching = rules
    .filter(({ host, path }) => matchesHost(host, old.host) && isWithin(old.path, path))
    .toSorted((a, b) => b.path.length - a.path.length);
  // As in the proxy, a host's own rules come before those of a wildcard.
  const rule = matching.find(({ host }) => host === old.host) ?? matching[0];
  const kept = listRestrictions(rule?.options);
  return listRestrictions(old.options).every((name) => kept.includes(name)) ? undefined : rule;
}

function matchesHost(pattern: string, host: string): boolean {
  return pattern === host || (pattern.startsWith("*") && host.endsWith(pattern.slice(1)));
}

function isWithin(path: string, prefix: string): boolean {
  return `${path}/`.startsWith(prefix.replace(/\/?$/, "/"));
}

/** A service's routes, with the restrictions that its outgoing tasks were deployed under. */
export function withOutgoingRestrictions(state: ClusterState, service: Service): readonly Route[] {
  let routes: readonly Route[] = service.spec.ingress;
  if (routes.length === 0) return routes;
  for (const old of listOutgoingRules(state, service)) {
    const open = findOpenRule(routes, old);
    if (open === undefined) continue;
    const { host, path } = old;
    const { allow, users, forwardAuth, trustedProxies } = old.options ?? {};
    const options = {
      ...(allow && { allow }),
      ...(users && { users }),
      ...(forwardAuth && { forwardAuth }),
      ...(trustedProxies && { trustedProxies }),
      ...open.options,
    };
    const isSameRoute = open.host === host && open.path === path;
    // With a `targetIndex`, a route gives way to a service that has this path now.
    routes = isSameRoute
      ? routes.with(routes.indexOf(open), { ...open, options })
      : [...routes, { ...open, host, path, options, targetIndex: 0 }];
  }
  return routes;
}

/** The rules of the side that a service's release is leaving, while tasks of that side get traffic. */
function listOutgoingRules(state: ClusterState, service: Service): readonly IngressRule[] {
  const key = serviceKeyOf(service.spec);
  const membership = findMembership(state, key);
  if (membership === undefined) return [];
  const { release, member } = membership;
  const wentBack = release.outcome === "rolled_back";
  const left = wentBack ? member.revision : member.previous;
  if (left === undefined) return [];
  const outgoing = findDeployedRevision(service, left);
  if (outgoing === findDeployedRevision(service, service.revision)) return [];
  const isServing = tasksOf(state, key).some(
    ({ desired, revision }) =>
      desired === "running" &&
      getsTraffic(service, revision) &&
      findDeployedRevision(service, revision) === outgoing,
  );
  if (!isServing) return [];
  return release.members.flatMap(
    ({ settings, previousSettings }) => (wentBack ? settings : previousSettings)?.ingress ?? [],
  );
}

/** The services for which {@link withOutgoingRestrictions} may differ only because of a release. */
export function* listServicesWithChangedReleases(
  before: ClusterState,
  after: ClusterState,
): Generator<ServiceKey> {
  for (const change of diffMaps(before.releases ?? noReleases, after.releases ?? noReleases)) {
    const records = [...(change.before ?? []), ...(change.after ?? [])];
    for (const [old, next] of Map.groupBy(records, ({ number }) => number).values()) {
      const isSame = old?.outcome === next?.outcome && old?.members.length === next?.members.length;
      if (isSame) continue;
      const keys = (old?.members ?? []).map(({ name }) => serviceKey(change.key, name));
      yield* keys.filter((key) => hasOldTask(after, key));
    }
  }
}

function hasOldTask(state: ClusterState, key: ServiceKey): boolean {
  const current = state.services.get(key)?.revision;
  return tasksOf(state, key).some(({ revision }) => revision !== current);
}
