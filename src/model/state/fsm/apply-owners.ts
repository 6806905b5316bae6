// Applies the ownership commands, and keeps resource owners up to date after all other commands.

import type { ServiceSpec } from "../../spec/index.ts";
import { newClaims, ownersOf, specsOf, usersOf } from "../admission/owners.ts";
import {
  isAddressResource,
  type Ownership,
  type Resource,
  resourceKey,
} from "../admission/resource.ts";
import { resourceUses } from "../admission/resource-uses.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { withRecords } from "../volumes/storage-changes.ts";
import { clusterVersionOf, storageMinVersion } from "./cluster-version.ts";
import type { Command } from "./command.ts";

/** Beyond this, the oldest records of unused resources that hold no data are dropped. */
export const maxOwners = 50_000;

export function setOwners(state: ClusterState, command: CommandOf<"set_owners">): ApplyResult {
  if (state.owners === undefined)
    return rejected(
      state,
      "invalid",
      "Recording owners requires cluster version 7. Upgrade all nodes first.",
    );
  const owners = new Map(state.owners);
  for (const each of command.owners) owners.set(resourceKey(each), each);
  if (owners.size > Math.max(maxOwners, state.owners.size)) {
    const message = `The cluster records at most ${maxOwners} owners. Release some. See: skein owner ls`;
    return rejected(state, "invalid", message);
  }
  const volumes = command.owners.flatMap(({ kind, name, namespace }) => {
    const record = kind === "volume" && state.storage?.get(name);
    return record && namespace !== null ? [[name, { ...record, namespace }] as const] : [];
  });
  return accepted(withRecords({ ...state, owners }, volumes));
}

export function releaseOwner(
  state: ClusterState,
  { resource }: CommandOf<"release_owner">,
): ApplyResult {
  const key = resourceKey(resource);
  if (state.owners === undefined || !ownersOf(state).has(key)) {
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
  const owners = new Map(state.owners);
  owners.delete(key);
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
  if (outcome.kind === "rejected" || clusterVersionOf(state) < storageMinVersion) return applied;
  const isFirst = state.owners === undefined;
  const changed = isFirst ? specsOf(state) : changedSpecs(before, state);
  const deleted = deletedData(before, command, state);
  if (!isFirst && changed.length === 0 && deleted.length === 0) return applied;
  const owners = new Map(state.owners);
  const released = [...deleted, ...movedAddresses(before, changed, state)];
  for (const key of released) owners.delete(key);
  // A released resource that is still in use goes to its remaining user.
  const claimants = released.length > 0 ? specsOf(state) : changed;
  for (const claim of newClaims({ ...state, owners }, claimants))
    owners.set(resourceKey(claim), claim);
  evictUnused(owners, state);
  return { outcome, state: { ...state, owners } };
}

function changedSpecs(before: ClusterState, { services }: ClusterState): readonly ServiceSpec[] {
  if (before.services === services) return [];
  return [...services].flatMap(([key, { spec }]) =>
    before.services.get(key)?.spec === spec ? [] : spec,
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
  if (before.values === state.values) return [];
  return [...(before.values?.keys() ?? [])].filter((key) => !state.values?.has(key));
}

/**
 * The keys of addresses that their owner does not use, and that it has just dropped from a service
 * or that another namespace has just been admitted to.
 */
function movedAddresses(
  before: ClusterState,
  changed: readonly ServiceSpec[],
  state: ClusterState,
): readonly string[] {
  const addressesOf = (spec: ServiceSpec | undefined) =>
    new Set(spec && resourceUses(spec).filter(isAddressResource).map(resourceKey));
  const isUsedBy = (at: ClusterState, key: string, namespace: string | null) =>
    usersOf(at)
      .get(key)
      ?.some((spec) => spec.namespace === namespace) ?? false;
  return changed.flatMap((spec) => {
    const [was, is] = [
      addressesOf(before.services.get(serviceKeyOf(spec))?.spec),
      addressesOf(spec),
    ];
    return [...was.symmetricDifference(is)].filter((key) => {
      const owner = state.owners?.get(key)?.namespace;
      if (owner === undefined || isUsedBy(state, key, owner)) return false;
      return was.has(key) ? owner === spec.namespace : !isUsedBy(before, key, spec.namespace);
    });
  });
}

function holdsData({ values, storage }: ClusterState, resource: Resource): boolean {
  if (resource.kind !== "volume") return values?.has(resourceKey(resource)) ?? false;
  const { locations = [], hasOutdatedCopies = false } = storage?.get(resource.name) ?? {};
  return locations.length > 0 || hasOutdatedCopies;
}

function evictUnused(owners: Map<string, Ownership>, state: ClusterState): void {
  for (const [key, record] of owners) {
    if (owners.size <= maxOwners) return;
    if (!usersOf(state).has(key) && !holdsData(state, record)) owners.delete(key);
  }
}
