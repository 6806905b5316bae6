// Keeps a deploy from putting back a user or network that was removed from a route.

import type { IngressRule, ServiceSpec } from "../../model/spec/index.ts";
import { coversRange } from "../../model/spec/network/allow-list.ts";
import { hostRouteName } from "../../model/spec/network/ingress-patterns.ts";
import type { ProxyOptions } from "../../model/spec/network/ingress-spec.ts";
import { turnsClientsAway } from "../../model/spec/network/restrictions.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { servicesByHost } from "../../model/state/routes/backends.ts";
import {
  digestEntry,
  digestList,
  type Revocation,
  readClientList,
} from "../../model/state/routes/revocation.ts";

export function withoutRevokedClients(
  state: ClusterState,
  spec: ServiceSpec,
  notify: ((notice: string) => void) | undefined,
): ServiceSpec {
  if (spec.ingress.length === 0) return spec;
  const records = state.revocations?.filter(({ namespace }) => namespace === spec.namespace) ?? [];
  if (records.length === 0) return spec;
  const byRoute = Map.groupBy(records, ({ route }) => route);
  const ingress = spec.ingress.map((submitted) => {
    let rule = submitted;
    for (const record of byRoute.get(hostRouteName(rule)) ?? []) {
      const deployedRule = findDeployedRule(state, spec, rule);
      const deployed = { exists: deployedRule !== undefined, options: deployedRule?.options };
      const entries = readClientList(rule.options, record.key) ?? [];
      const kept = keepRevocation(record, entries, deployed);
      if (kept === undefined) continue;
      rule = withClientList(rule, record.key, kept.entries);
      notify?.(`${kept.notice}.`);
    }
    return rule;
  });
  return { ...spec, ingress };
}

type DeployedRoute = { readonly exists: boolean; readonly options: ProxyOptions | undefined };

/** Returns the list to deploy instead, if the submitted one has a removed entry. */
export function keepRevocation(
  record: Revocation,
  entries: readonly string[],
  deployed: DeployedRoute,
): { readonly entries: readonly string[]; readonly notice: string } | undefined {
  const { key, last } = record;
  const current = deployed.exists ? readClientList(deployed.options, key) : last;
  const removed = new Set(record.removed);
  const revoked = entries
    .filter((entry) => removed.has(digestEntry(entry)))
    .filter((entry) => !isAdmitted(entry, { key, current, deployed }));
  if (revoked.length === 0) return undefined;
  return {
    entries: chooseEntries(record, { entries, revoked, current }),
    notice: describeRevoked(record, revoked),
  };
}

/** The route may move from another service of the project. */
function findDeployedRule(
  state: ClusterState,
  spec: ServiceSpec,
  rule: IngressRule,
): IngressRule | undefined {
  const own = state.services.get(serviceKeyOf(spec));
  const others = servicesByHost(state.services).get(rule.host) ?? [];
  return [...(own ? [own] : []), ...others]
    .filter((service) => service.spec.namespace === spec.namespace)
    .flatMap((service) => service.spec.ingress)
    .find((each) => hostRouteName(each) === hostRouteName(rule));
}

type Route = {
  readonly key: Revocation["key"];
  readonly current: readonly string[] | undefined;
  readonly deployed: DeployedRoute;
};

/** Whether the route serves that client anyway, as after its list was widened. */
function isAdmitted(entry: string, { key, current, deployed }: Route): boolean {
  if (current === undefined) return deployed.exists && !turnsClientsAway(deployed.options);
  return key === "allow" ? coversRange(current, entry) : current.includes(entry);
}

type Lists = Pick<Route, "current"> & {
  readonly entries: readonly string[];
  readonly revoked: readonly string[];
};

/** A list that the route had before changes nothing. In any other list, the other edits count. */
function chooseEntries(
  { key, lists }: Revocation,
  { entries, revoked, current = [] }: Lists,
): readonly string[] {
  if (current.length > 0 && lists.includes(digestList(entries))) return current;
  const chosen = entries.filter((entry) => !revoked.includes(entry));
  if (key === "basic_auth") {
    const outdated = new Set(revoked.map((entry) => parseUser(entry).name));
    // A user whose password was changed keeps the new one.
    chosen.push(...current.filter((entry) => outdated.has(parseUser(entry).name)));
  }
  return chosen.length > 0 ? [...new Set(chosen)] : current;
}

function withClientList(
  rule: IngressRule,
  key: Revocation["key"],
  entries: readonly string[],
): IngressRule {
  const list = key === "allow" ? { allow: [...entries] } : { users: entries.map(parseUser) };
  return { ...rule, options: { ...rule.options, ...list } };
}

function parseUser(entry: string): { name: string; hash: string } {
  const colon = entry.indexOf(":");
  return { name: entry.slice(0, colon), hash: entry.slice(colon + 1) };
}

function describeRevoked({ route, key }: Revocation, revoked: readonly string[]): string {
  const names = key === "allow" ? revoked : revoked.map((entry) => parseUser(entry).name);
  const subject = key === "allow" ? names.join(", ") : `the password of ${names.join(", ")}`;
  return `${route} does not admit ${subject}, which was removed from it. Update the file; or, to undo the removal, add --readmit to up`;
}
