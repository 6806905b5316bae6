// The pass of `apply` that records the users and networks that were removed from routes.

import { filterIndex } from "../../../lib/map-index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import type { ApplyResult } from "../apply-result.ts";
import { type ClusterState, compareText, type Service } from "../cluster-state.ts";
import { type ObjectWith, recordsOf } from "../objects/stored-object.ts";
import { byAge } from "../routes/active-rules.ts";
import {
  type ClientListName,
  clientListKeys,
  digestEntry,
  digestList,
  formatListName,
  nameIngressLists,
  type Revocation,
  readClientList,
  readIngressOptions,
} from "../routes/revocation.ts";
import { readIngressList } from "../routes/users-secrets.ts";
import { sameValue } from "../same-value.ts";
import type { Command } from "./command.ts";

export const maxRemovedPerList = 1_000;
const maxLists = 20;
/** One shared route identifies a renamed Ingress, and more copies would displace other records. */
const maxRulesPerIngress = 4;
/** Beyond these numbers of entries, the records that have not changed for longest are dropped. */
const maxEntries = { namespace: 4_000, cluster: 20_000 };

/** `entries` is undefined if the route has no such list. */
type ClientList = { readonly name: ClientListName; readonly entries: string[] | undefined };
/** A side is undefined if the service lacks the route. */
type ListChange = {
  readonly before: ClientList | undefined;
  readonly after: ClientList | undefined;
};

export function reconcileRevocations(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  if (command.kind === "remove_namespace") {
    const others = state.revocations?.filter(({ namespace }) => namespace !== command.namespace);
    return others ? { outcome, state: withRecords(state, others) } : applied;
  }
  const changes = [...listServiceChanges(before, state), ...listIngressChanges(before, state)];
  if (changes.length === 0) return applied;
  const records = new Map(state.revocations?.map((record) => [formatListName(record), record]));
  // A route that moves to another service ends before it begins.
  const { ended = [], others = [] } = Object.groupBy(changes, ({ after }) =>
    after === undefined ? "ended" : "others",
  );
  for (const change of [...ended, ...others]) recordChange(records, change);
  return { outcome, state: withRecords(state, [...records.values()]) };
}

/** Adds the records of a backup. Those that the cluster has are newer. */
export function withRestoredRevocations(
  state: ClusterState,
  saved: readonly Revocation[],
): ClusterState {
  const { revocations = [] } = state;
  const known = new Set(revocations.map(formatListName));
  const missing = saved.filter((record) => !known.has(formatListName(record)));
  return missing.length === 0 ? state : withRecords(state, [...missing, ...revocations]);
}

function listServiceChanges(before: ClusterState, after: ClusterState): readonly ListChange[] {
  return diffMaps(before.services, after.services)
    .filter((each) => each.before?.spec.ingress !== each.after?.spec.ingress)
    .sort((a, b) => compareText(a.key, b.key))
    .flatMap((service) => diffLists(indexLists(service.before), indexLists(service.after)));
}

const restrictedIngresses = filterIndex<string, ObjectWith<"route">>(
  ({ kind, record }) =>
    kind === "Ingress" &&
    (readIngressOptions(record)?.allow ?? record.rules[0]?.usersSecret) !== undefined,
);

function listIngressChanges(before: ClusterState, after: ClusterState): readonly ListChange[] {
  if (before.objects === after.objects) return [];
  const was = restrictedIngresses(recordsOf(before, "route"));
  const is = restrictedIngresses(recordsOf(after, "route"));
  const secrets = diffMaps(recordsOf(before, "values"), recordsOf(after, "values")).filter(
    (each) => !sameValue(each.before?.record.users, each.after?.record.users),
  );
  const namespaces = new Set(
    [...diffMaps(was, is), ...secrets].map((each) => (each.after ?? each.before)?.namespace),
  );
  if (namespaces.size === 0) return [];
  const select = (all: typeof was) =>
    [...all.values()].filter(({ namespace }) => namespaces.has(namespace));
  return diffLists(indexIngressLists(before, select(was)), indexIngressLists(after, select(is)));
}

/** The users belong to the Ingress, so that they outlast a Secret that is deleted or renamed. */
function indexIngressLists(
  state: ClusterState,
  ingresses: readonly ObjectWith<"route">[],
): ReadonlyMap<string, ClientList> {
  const lists = new Map<string, ClientList>();
  // The oldest object serves a contested route.
  for (const ingress of ingresses.toSorted(byAge)) {
    const rules = ingress.record.rules.slice(0, maxRulesPerIngress);
    for (const key of clientListKeys) {
      const entries = readIngressList(state, ingress, key);
      if (entries === undefined) continue;
      for (const name of nameIngressLists(ingress, rules, key))
        lists.getOrInsert(formatListName(name), { name, entries });
    }
  }
  return lists;
}

function diffLists(
  was: ReadonlyMap<string, ClientList>,
  is: ReadonlyMap<string, ClientList>,
): readonly ListChange[] {
  return [...new Set([...was.keys(), ...is.keys()])]
    .map((name) => ({ before: was.get(name), after: is.get(name) }))
    .filter((change) => !sameValue(change.before, change.after));
}

function indexLists(service: Service | undefined): ReadonlyMap<string, ClientList> {
  const lists = new Map<string, ClientList>();
  if (service === undefined) return lists;
  const { namespace, ingress } = service.spec;
  for (const rule of ingress) {
    for (const key of clientListKeys) {
      const name = { namespace, route: hostRouteName(rule), key };
      lists.set(formatListName(name), { name, entries: readClientList(rule.options, key) });
    }
  }
  return lists;
}

function recordChange(records: Map<string, Revocation>, { before, after }: ListChange): void {
  const name = (after ?? before)?.name;
  if (name === undefined) return;
  const id = formatListName(name);
  const known = records.get(id);
  let { removed, lists } = known ?? { removed: [], lists: [] };
  const previous = before === undefined ? known?.last : before.entries;
  // Dropping a whole list turns nobody away.
  if (after?.entries !== undefined) {
    const had = new Set(previous?.map(digestEntry));
    const has = new Set(after.entries.map(digestEntry));
    const lost = had.difference(has);
    const readmitted = has.difference(had);
    removed = [...new Set(removed).difference(readmitted).union(lost)].slice(-maxRemovedPerList);
    if (previous !== undefined && lost.size > 0)
      lists = [...new Set([...lists, digestList(previous)])].slice(-maxLists);
  }
  const last = after === undefined ? previous : undefined;
  records.delete(id);
  if (removed.length > 0 || last !== undefined)
    records.set(id, { ...name, removed, lists, ...(last && { last }) });
}

/** @param records the most recently changed comes last */
function withRecords(
  { revocations: _replaced, ...state }: ClusterState,
  records: readonly Revocation[],
): ClusterState {
  const kept: Revocation[] = [];
  const sizes = new Map<string, number>();
  let total = 0;
  for (const record of records.toReversed()) {
    const { namespace, removed, lists, last = [] } = record;
    const size = 1 + removed.length + lists.length + last.length;
    const ofNamespace = (sizes.get(namespace) ?? 0) + size;
    if (ofNamespace > maxEntries.namespace || total + size > maxEntries.cluster) continue;
    sizes.set(namespace, ofNamespace);
    total += size;
    kept.push(record);
  }
  return kept.length === 0 ? state : { ...state, revocations: kept.reverse() };
}
