// Reviews what a change does to restricted routes: what it opens, and what would not be enforced.

import { diagnoseAuthenticator } from "../../../api/views/authenticator-status.ts";
import { servingPorts } from "../../../api/views/ingress-urls.ts";
import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { coversPort, isLoopback, type PortSpec } from "../../../model/spec/index.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { coversTarget } from "../../../model/spec/network/port-claims.ts";
import { hasNewerRestriction } from "../../../model/spec/network/restrictions.ts";
import { requiresHttps } from "../../../model/state/certificates/views.ts";
import { findFrontend } from "../../../model/state/frontends/frontend.ts";
import {
  type ClusterState,
  memberStatus,
  sameValue,
  serviceKeyOf,
  tasksOf,
  templateOf,
} from "../../../model/state/index.ts";
import { type ExposedPort, exposureOf } from "../../../model/state/network/exposure.ts";
import { isClosed } from "../../../model/state/network/private-ports.ts";
import {
  findServiceBackend,
  listRestrictedRules,
  type OwnedRoute,
} from "../../../model/state/routes/backends.ts";
import type { ProtectionDeps } from "../protection/review.ts";
import { type Finding, toWarnings } from "./finding.ts";
import { describeGainedAccess } from "./gained-access.ts";
import {
  describeOpening,
  isPlaceholderRoute,
  isRestricted,
  listOpenedRoutes,
} from "./opened-routes.ts";
import { isRollback, isVisible, type ProposedChange } from "./proposed-change.ts";

export function reviewRestrictions(
  change: ProposedChange,
  deps: ProtectionDeps,
): readonly Finding[] {
  const before = indexRoutes(change, change.before);
  const after = indexRoutes(change, change.after);
  const changed = listDiffering(after, before).filter(isRestricted);
  const hasNewFrontend = (key: ServiceKey) =>
    findFrontend(change.before, key) !== findFrontend(change.after, key);
  const submitted = [...after.values()]
    .filter(({ key }) => change.services.has(key) || hasNewFrontend(key))
    .filter(isRestricted);
  const reviewed = [...new Set([...changed, ...submitted])];
  return [
    ...reviewOpened(change),
    ...toWarnings(describeGainedAccess(change)),
    ...toWarnings(changed.length > 0 ? describeStaleNodes(change) : []),
    ...toWarnings(reviewed.flatMap((route) => describeAuthenticator(change, route))),
    ...toWarnings(describeMissingHttps(reviewed, deps)),
    ...reviewed.flatMap((route) => reviewPorts(change, route, deps)),
  ];
}

function indexRoutes(change: ProposedChange, state: ClusterState): ReadonlyMap<string, OwnedRoute> {
  const visible = listRestrictedRules(state)
    .filter(({ key }) => isVisible(change, splitServiceKey(key)))
    .filter((route) => !isPlaceholderRoute(state, route));
  return new Map(visible.map((route) => [`${route.key} ${hostRouteName(route.rule)}`, route]));
}

function listDiffering(
  routes: ReadonlyMap<string, OwnedRoute>,
  others: ReadonlyMap<string, OwnedRoute>,
): readonly OwnedRoute[] {
  return [...routes].flatMap(([id, route]) =>
    sameValue(route.rule.options, others.get(id)?.rule.options) ? [] : route,
  );
}

/** The Kubernetes API checks its objects itself, since only it can read their confirmation. */
function reviewOpened(change: ProposedChange): readonly Finding[] {
  const findings: Finding[] = [];
  for (const { old, next } of listOpenedRoutes(change.before, change.after)) {
    if (old.rule.object !== undefined || !isVisible(change, splitServiceKey(old.key))) continue;
    const message = checkOpening(change, hostRouteName(old.rule), next);
    if (message !== undefined) findings.push({ kind: "error", code: "conflict", message });
  }
  return findings;
}

/** Returns why a Compose service may not leave a restricted route to `next`. */
function checkOpening(change: ProposedChange, name: string, next: OwnedRoute): string | undefined {
  if (next.rule.options?.allow === undefined) {
    // A rollback has its own confirmation, and a warning says who gains access.
    if (change.commands.some(isRollback)) return undefined;
    return describeOpening(
      name,
      'by giving the route `allow: [0.0.0.0/0, "::/0"]`, or those ranges in Traefik\'s ipAllowList.',
    );
  }
  if (runsOtherVersion(change, next.key))
    return `Without its restriction, ${name} would serve the old version of ${next.key} to everyone, and keep doing so if the update fails. Deploy the new version with the restriction, and lift that once the rollout is complete.`;
  return undefined;
}

/** Routes change at once, and containers later. Labels do not count, as they may be the route. */
function runsOtherVersion({ after, services }: ProposedChange, key: ServiceKey): boolean {
  const wanted = after.services.get(key)?.spec.template;
  if (wanted === undefined || !services.has(key)) return false;
  return tasksOf(after, key)
    .filter(({ desired }) => desired === "running")
    .some((task) => !sameValue({ ...templateOf(after, task), labels: wanted.labels }, wanted));
}

/** A proxy outlives its daemon, with the routes that it had. */
function describeStaleNodes({ after, observations }: ProposedChange): readonly string[] {
  const names = [...after.nodes.values()]
    .filter(({ id }) => memberStatus(observations, id) !== "alive")
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `The new restrictions do not reach ${names.join(", ")}, where a proxy may still serve the earlier routes. Bring Skein back there, or keep clients away.`,
  ];
}

function describeMissingHttps(
  routes: readonly OwnedRoute[],
  deps: ProtectionDeps,
): readonly string[] {
  if (servingPorts(deps.facts(), "https").length > 0) return [];
  return routes
    .filter(({ rule }) => rule.options?.users !== undefined && requiresHttps(rule))
    .map(
      ({ rule }) =>
        `${hostRouteName(rule)} asks for its password only over HTTPS, which no node serves. Unless a proxy in front does, start the daemons with a free --https-port, or turn off the route's redirect to HTTPS.`,
    );
}

function describeAuthenticator(
  { after, observations }: ProposedChange,
  { key, rule }: OwnedRoute,
): readonly string[] {
  // Without reports, only faults of the configuration remain. Replicas may be about to change.
  const cluster = { state: after, observations: { ...observations, reports: new Map() }, nowMs: 0 };
  const status = diagnoseAuthenticator(cluster, key, rule);
  if (status?.kind !== "misconfigured") return [];
  return [
    `${hostRouteName(rule)} denies every request: ${status.cause}. To fix it, ${status.remedy}.`,
  ];
}

/**
 * On the proxy's own ports, another Host header or TLS passthrough would avoid the route. Making
 * such a port private is not enough, since a tunnel or load balancer gives its clients a private
 * address. So it is closed by default.
 */
function reviewPorts(
  change: ProposedChange,
  { key, rule }: OwnedRoute,
  deps: ProtectionDeps,
): readonly Finding[] {
  const { after: state, observations } = change;
  const isIngressPort = (port: PortSpec, scheme: "http" | "https") =>
    servingPorts(deps.facts(), scheme).some((number) => coversPort(port, number));
  return listUnrestrictedPorts(state, key).flatMap((exposed): Finding[] => {
    const { port } = exposed;
    const { target, published } = port;
    const isSameTarget = coversTarget(port, rule.port ?? target);
    const isProxyPort =
      isIngressPort(port, "https") || (isSameTarget && isIngressPort(port, "http"));
    if (!isProxyPort) return [];
    // A file or backup with only a password stays valid. An object cannot be refused here.
    const isAlwaysRefused = hasNewerRestriction(rule) && rule.object === undefined;
    if (!isAlwaysRefused && isClosed(exposed, observations.reports.values())) return [];
    const message = `The published port ${published ?? target} of ${key} bypasses the restrictions of ${hostRouteName(rule)}. Stop publishing it: a route needs no published port.`;
    const staysPublic = exposed.namesClients || rule.object !== undefined;
    return !hasNewerRestriction(rule) && staysPublic
      ? [{ kind: "warning", message }]
      : [{ kind: "error", code: "conflict", message }];
  });
}

/** Lists the ports of a route's owner that strangers can reach, unless a default limits them. */
function listUnrestrictedPorts(state: ClusterState, key: ServiceKey): readonly ExposedPort[] {
  const standIn = findServiceBackend(state, key);
  const { ports } = exposureOf(state, standIn ? serviceKeyOf(standIn.spec) : key);
  return ports.filter(
    ({ port, allow }) =>
      allow === undefined && port.protocol === "tcp" && !isLoopback(port.address),
  );
}
