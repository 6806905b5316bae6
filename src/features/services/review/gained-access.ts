// Says who may use a route or a published port after a change, and could not before.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { coversRange, isPrivateAddress } from "../../../model/spec/network/allow-list.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { describePort, portsConflict } from "../../../model/spec/network/port-claims.ts";
import { listRestrictions } from "../../../model/spec/network/restrictions.ts";
import { type ClusterState, sameValue } from "../../../model/state/index.ts";
import { isInScope } from "../../../model/state/namespace-scope.ts";
import {
  type ExposedPort,
  exposureOf,
  listChangedOwners,
} from "../../../model/state/network/exposure.ts";
import {
  listRestrictedRules,
  type OwnedRoute,
  type Route,
} from "../../../model/state/routes/backends.ts";
import type { Users } from "../../../model/state/routes/users-secrets.ts";
import { createRouteFinder, isPlaceholderRoute } from "./opened-routes.ts";

type StateChange = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  /** The namespaces to report. Undefined means all. */
  readonly within?: readonly string[] | undefined;
};

type Gain = { readonly subject: string; readonly clients: readonly string[] };

const maxListed = 10;

/**
 * Returns one sentence for each gain, and none for a route whose requests nothing served before.
 * The users in a Secret are sealed, so the write of that Secret reports them.
 */
export function describeGainedAccess(change: StateChange): string[] {
  const sentences: string[] = [];
  const gains: Gain[] = [];
  for (const { subject, old, next } of listChangedRoutes(change)) {
    const kept = listRestrictions(next.options);
    const lost = listRestrictions(old.options).filter((name) => !kept.includes(name));
    const effect = kept.length === 0 ? ", and is served to everyone" : "";
    if (lost.length > 0)
      sentences.push(`${subject} is no longer restricted by ${lost.join(" and ")}${effect}.`);
    const networks = listNewNetworks(old.options?.allow, next.options?.allow);
    gains.push({ subject, clients: [...networks, ...listNewRouteUsers(old, next)] });
  }
  const owners = listChangedOwners(change.before, change.after).filter((key) =>
    isInScope(change.within, splitServiceKey(key).namespace),
  );
  for (const key of owners) {
    const old = exposureOf(change.before, key);
    const next = exposureOf(change.after, key);
    if (old.ports.some(({ allow }) => allow) && next.ports.some(isPublic))
      sentences.push(
        `${next.name} is no longer restricted, and its published ports are open to everyone.`,
      );
    // All ports of an owner have the same list.
    const clients = listNewNetworks(old.ports[0]?.allow, next.ports[0]?.allow);
    gains.push({ subject: next.name, clients });
  }
  return [...sentences, ...describeOpenedPorts(change, owners), ...describeGains(gains)];
}

/** Subjects with the same new clients share a sentence. */
export function describeGains(gains: readonly Gain[]): readonly string[] {
  const byClients = Map.groupBy(
    gains.filter(({ clients }) => clients.length > 0),
    ({ clients }) => formatList(clients),
  );
  return Array.from(byClients, ([clients, group]) => {
    const subjects = formatList(group.map(({ subject }) => subject));
    return `Access to ${subjects} is granted to ${clients}.`;
  });
}

export function listNewUsers(old: Users, next: Users): readonly string[] {
  const known = Map.groupBy(old, ({ name }) => name);
  const added: string[] = [];
  for (const { name, hash } of next) {
    const entries = known.get(name);
    if (entries === undefined) added.push(`the user ${name}`);
    else if (entries.every((entry) => entry.hash !== hash))
      added.push(`the user ${name} with another password hash`);
  }
  return added;
}

/** Without an old list nobody was kept out, and a list that is dropped has its own sentence. */
function listNewRouteUsers(old: Route, next: Route): readonly string[] {
  if (old.options?.users === undefined || next.options?.users === undefined) return [];
  if (next.usersSecret === undefined) return listNewUsers(old.options.users, next.options.users);
  if (sameValue(old.usersSecret, next.usersSecret)) return [];
  return [`the users in the Secret ${next.usersSecret.name}`];
}

export function listNewNetworks(
  old: readonly string[] | undefined,
  next: readonly string[] | undefined,
): readonly string[] {
  if (old === undefined || next === undefined) return [];
  return next.filter((range) => !coversRange(old, range)).map((range) => `the network ${range}`);
}

/** Compares by host and path, because another service or a broader route may take the requests. */
function listChangedRoutes({ before, after, within }: StateChange) {
  const [was, is] = [indexRestricted(before), indexRestricted(after)];
  const changed = [...new Map([...was, ...is])].filter(
    ([subject]) => !sameValue(was.get(subject), is.get(subject)),
  );
  if (changed.length === 0) return [];
  const [findOld, findNext] = [createRouteFinder(before), createRouteFinder(after)];
  return changed.flatMap(([subject, { rule }]) => {
    const [old, next] = [findOld(rule), findNext(rule)];
    if (old === undefined || next === undefined) return [];
    if (isPlaceholderRoute(before, old) || isPlaceholderRoute(after, next)) return [];
    const { namespace } = splitServiceKey(old.key);
    if (splitServiceKey(next.key).namespace !== namespace) return [];
    return isInScope(within, namespace) ? { subject, old: old.rule, next: next.rule } : [];
  });
}

function indexRestricted(state: ClusterState): ReadonlyMap<string, OwnedRoute> {
  return new Map(listRestrictedRules(state).map((route) => [hostRouteName(route.rule), route]));
}

/** A port may pass to another owner, as when a rename is rolled back. */
function describeOpenedPorts({ before, after }: StateChange, owners: readonly ServiceKey[]) {
  const limited = owners
    .flatMap((key) => exposureOf(before, key).ports)
    .filter(({ limit }) => limit);
  return owners.flatMap((key) => {
    const { name, ports } = exposureOf(after, key);
    const wasPublic = exposureOf(before, key).ports.filter(isPublic);
    return ports
      .filter((each) => isPublic(each) && hasPort(limited, each) && !hasPort(wasPublic, each))
      .map(({ port }) => `${describePort(port, name)} is no longer private, and answers everyone.`);
  });
}

function isPublic({ port, limit, allow }: ExposedPort): boolean {
  return limit === undefined && allow === undefined && !isPrivateAddress(port.address ?? "");
}

function hasPort(ports: readonly ExposedPort[], { port }: ExposedPort): boolean {
  return ports.some((each) => portsConflict(each.port, port) || sameValue(each.port, port));
}

function formatList(items: readonly string[]): string {
  const more = items.length > maxListed ? ` and ${items.length - maxListed} more` : "";
  return items.slice(0, maxListed).join(", ") + more;
}
