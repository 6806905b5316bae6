// Applies the ownership commands, and keeps resource owners up to date after all other commands.

import { diffMaps, editMap, withoutKey } from "../../../lib/persistent-map.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import { anyHost } from "../../spec/network/ingress-patterns.ts";
import {
  frontendAsUser,
  listResourceUsers,
  newClaims,
  ownersOf,
  type ResourceUser,
  routeAsUser,
  serviceAsUser,
  specsOf,
  usersOf,
} from "../admission/owners.ts";
import {
  isAddressResource,
  type Owners,
  type Ownership,
  type Resource,
  resourceKey,
} from "../admission/resource.ts";
import { withRestrictedNamespaces } from "../admission/restricted-namespaces.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { type ClusterState, compareText, serviceKeyOf } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { withRecords } from "../volumes/storage-changes.ts";
import type { Command } from "./command.ts";

/** Beyond this, the oldest records of unused resources that hold no data are dropped. */
export const maxOwners = 50_000;

const noOwners: Owners = new Map();

export function setOwners(state: ClusterState, command: CommandOf<"set_owners">): ApplyResult {
  const { owners: recorded = noOwners } = state;
  const owners = withOwners(recorded, command.owners);
  if (owners.size > Math.max(maxOwners, recorded.size)) {
    const message = `The cluster records at most ${maxOwners} owners. Release some. See: skein owner ls`;
    return rejected(state, "invalid", message);
  }
  const volumes = command.owners.flatMap(({ kind, name, namespace }) => {
    const record = kind === "volume" && state.storage?.get(name);
    return record && namespace !== null ? [[name, { ...record, namespace }] as const] : [];
  });
  const next = withRecords({ ...state, owners }, volumes);
  return accepted(withRestrictedNamespaces(next, command.restrictedNamespaces ?? []));
}

export function releaseOwner(
  state: ClusterState,
  { resource }: CommandOf<"release_owner">,
): ApplyResult {
  const key = resourceKey(resource);
  if (!ownersOf(state).has(key)) {
    return rejected(state, "not_found", `The ${key} has no owner. See: skein owner ls`);
  }
  const [user] = usersOf(state).get(key) ?? [];
  if (user !== undefined) {
    return rejected(
      state,
      "conflict",
      `The ${key} is used by ${serviceKeyOf(user)}. Remove it from that service first.`,
    );
  }
  if (holdsData(state, resource)) {
    return rejected(
      state,
      "conflict",
      `The ${key} keeps its owner while it exists. Remove it, or have an admin assign it to another namespace.`,
    );
  }
  const owners = withoutKey(state.owners ?? noOwners, key);
  const volumes = resource.kind === "volume" ? [[resource.name, undefined] as const] : [];
  return accepted(withRecords({ ...state, owners }, volumes));
}

/** Updates the owners after a command. Removing a service releases none of its addresses. */
export function reconcileOwners(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  const changed = changedSpecs(before, state);
  const deleted = deletedData(before, command, state);
  const users = changedUsers(before, changed, state);
  if (users.length === 0 && deleted.length === 0) return applied;
  const draft = editMap(state.owners ?? noOwners);
  const released = [...deleted, ...movedAddresses(before, users, state)];
  for (const key of released) draft.delete(key);
  const kept = draft.finish();
  // A released resource that is still in use goes to its remaining user.
  const claimants = released.length > 0 ? specsOf(state) : changed;
  const owners = withAddressOwners(
    withOwners(kept, newClaims({ ...state, owners: kept }, claimants)),
    released.length > 0 ? listResourceUsers(state) : users.map(({ user }) => user),
  );
  return { outcome, state: { ...state, owners: evictUnused(owners, state) } };
}

/** Releases the addresses of the services and routes that are gone, as if they had dropped them. */
export function releaseRemovedAddresses(old: ClusterState, state: ClusterState): ClusterState {
  const services = diffMaps(old.services, state.services).flatMap(({ before, after }) =>
    before && !after ? serviceAsUser(before.spec) : [],
  );
  const routes = diffMaps(recordsOf(old, "route"), recordsOf(state, "route")).flatMap(
    ({ before, after }) => (before && !after ? routeAsUser(before) : []),
  );
  const changes = [...services, ...routes].map((previous) => ({
    previous,
    user: { ...previous, uses: [] },
  }));
  const released = movedAddresses(old, changes, state);
  if (state.owners === undefined || released.length === 0) return state;
  const draft = editMap(state.owners);
  for (const key of released) draft.delete(key);
  const kept = draft.finish();
  const claimed = withOwners(kept, newClaims({ ...state, owners: kept }, specsOf(state)));
  return { ...state, owners: withAddressOwners(claimed, listResourceUsers(state)) };
}

function withOwners(owners: Owners, records: readonly Ownership[]): Owners {
  const draft = editMap(owners);
  for (const each of records) draft.set(resourceKey(each), each);
  return draft.finish();
}

/** Gives each host name and port without an owner to its first user. Records name nothing else. */
function withAddressOwners(owners: Owners, users: readonly ResourceUser[]): Owners {
  const draft = editMap(owners);
  for (const { namespace, uses } of users) {
    for (const { kind, name } of uses) {
      const key = resourceKey({ kind, name });
      if ((kind === "host" || kind === "port") && name !== anyHost && draft.get(key) === undefined)
        draft.set(key, { kind, name, namespace });
    }
  }
  return draft.finish();
}

type UserChange = { readonly previous: ResourceUser | undefined; readonly user: ResourceUser };

function changedUsers(
  old: ClusterState,
  specs: readonly ServiceSpec[],
  state: ClusterState,
): readonly UserChange[] {
  const services = specs.map((spec) => {
    const before = old.services.get(serviceKeyOf(spec));
    return { previous: before && serviceAsUser(before.spec), user: serviceAsUser(spec) };
  });
  const routes = diffMaps(recordsOf(old, "route"), recordsOf(state, "route")).flatMap(
    ({ before, after }) =>
      after === undefined || after.record === before?.record
        ? []
        : { previous: before && routeAsUser(before), user: routeAsUser(after) },
  );
  return [...services, ...routes, ...changedFrontends(old, state)];
}

/** A deleted frontend releases its ports, or the range of node ports would run out. */
function changedFrontends(old: ClusterState, state: ClusterState): readonly UserChange[] {
  return diffMaps(recordsOf(old, "frontend"), recordsOf(state, "frontend"))
    .toSorted((a, b) => compareText(a.key, b.key))
    .flatMap(({ before, after }) => {
      const previous = before && frontendAsUser(before);
      const user = after ? frontendAsUser(after) : previous && { ...previous, uses: [] };
      return user ? { previous, user } : [];
    });
}

function changedSpecs(previous: ClusterState, { services }: ClusterState): readonly ServiceSpec[] {
  return diffMaps(previous.services, services).flatMap(({ before, after }) =>
    after === undefined || after.spec === before?.spec ? [] : after.spec,
  );
}

/** The keys of the secrets, configs and volumes that a command has deleted. */
function deletedData(
  before: ClusterState,
  command: Command,
  state: ClusterState,
): readonly string[] {
  if (command.kind === "forget_volume") {
    const volume = { kind: "volume", name: command.volume } as const;
    return state.storage?.has(volume.name) ? [] : [resourceKey(volume)];
  }
  const changes = diffMaps(before.values ?? new Map(), state.values ?? new Map());
  return changes.flatMap(({ key, after }) => (after === undefined ? key : []));
}

/**
 * The keys of addresses that their owner does not use, and that it has just dropped from a service
 * or route, or that another namespace has just been admitted to.
 */
function movedAddresses(
  before: ClusterState,
  changed: readonly UserChange[],
  state: ClusterState,
): readonly string[] {
  const addressesOf = (user: ResourceUser | undefined) =>
    new Set(user?.uses.filter(isAddressResource).map(resourceKey));
  const isUsedBy = (at: ClusterState, key: string, namespace: string | null) =>
    usersOf(at)
      .get(key)
      ?.some((user) => user.namespace === namespace) ?? false;
  return changed.flatMap(({ previous, user }) => {
    const [was, is] = [addressesOf(previous), addressesOf(user)];
    return [...was.symmetricDifference(is)].filter((key) => {
      const { namespace: owner, isExplicit } = state.owners?.get(key) ?? {};
      if (owner === undefined || isExplicit || isUsedBy(state, key, owner)) return false;
      return was.has(key) ? owner === user.namespace : !isUsedBy(before, key, user.namespace);
    });
  });
}

function holdsData({ values, storage }: ClusterState, resource: Resource): boolean {
  if (resource.kind !== "volume") return values?.has(resourceKey(resource)) ?? false;
  const { locations = [], hasOutdatedCopies = false } = storage?.get(resource.name) ?? {};
  return locations.length > 0 || hasOutdatedCopies;
}

function evictUnused(owners: Owners, state: ClusterState): Owners {
  const draft = editMap(owners);
  const unused = owners
    .entries()
    .filter(
      ([key, record]) =>
        !record.isExplicit &&
        record.kind !== "repository" &&
        !usersOf(state).has(key) &&
        !holdsData(state, record),
    );
  for (const [key] of unused.take(Math.max(0, owners.size - maxOwners))) draft.delete(key);
  return draft.finish();
}
