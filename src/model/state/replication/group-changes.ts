// Stores a changed volume group, and keeps its lock and its storage locations in step with it.

import type { NodeId } from "../../../lib/index.ts";
import { withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import { withoutDatabaseUse } from "../databases/database-data.ts";
import { withLocks } from "../fsm/apply-volumes.ts";
import { sameValue } from "../same-value.ts";
import { relocate, withRecords } from "../volumes/storage-changes.ts";
import type { VolumeLock } from "../volumes/storage-record.ts";
import { groupsOf, isDeleted, locationOn } from "./groups.ts";
import type { VolumeGroup } from "./volume-group.ts";

export function withGroup(state: ClusterState, group: VolumeGroup): ClusterState {
  if (isDeleted(group) && group.retired.length === 0) return withoutGroup(state, group);
  const groups = groupsOf(state);
  const stored = sameValue(groups.get(group.id), group)
    ? state
    : { ...state, volumeGroups: withEntry(groups, group.id, group) };
  return withGroupLock(stored, group, lockOf(state, group));
}

/** Forgets a group. Its pools stay on their nodes. */
export function withoutGroup(state: ClusterState, group: VolumeGroup): ClusterState {
  const { volumeGroups: _before, ...rest } = withGroupLock(state, group, undefined);
  const volumeGroups = withoutKey(groupsOf(state), group.id);
  return volumeGroups.size === 0 ? rest : { ...rest, volumeGroups };
}

/** Ends the group's operation, if it has one. */
export function endOperation(group: VolumeGroup, error?: string): VolumeGroup {
  const { operation, ...rest } = group;
  if (operation === undefined) return group;
  const { phase: _phase, offers: _offers, ...ended } = operation;
  const result =
    error === undefined ? { failures: 0 } : { error, failures: (group.outcome?.failures ?? 0) + 1 };
  return { ...rest, outcome: { ...ended, ...result } };
}

/**
 * Records an extension that counts from the current entry, and covers any earlier one. Its new id
 * restarts the leader's wait, and makes a delayed end of the earlier one stale.
 */
export function withLeaseExtension(
  { index }: ClusterState,
  group: VolumeGroup,
  requestedMs: number,
): VolumeGroup {
  const durationMs = Math.max(requestedMs, group.leaseExtension?.durationMs ?? 0);
  return { ...group, leaseExtension: { id: index, durationMs } };
}

/** Empties a group, and has every member with a copy delete it. */
export function markDeleted({ nodes }: ClusterState, group: VolumeGroup): VolumeGroup {
  const { primary, standbys, retired } = group;
  return {
    ...endOperation(group, "The volume was deleted."),
    epoch: group.epoch + 1,
    isActive: false,
    volumes: [],
    standbys: [],
    inSync: [],
    retired: [primary, ...standbys, ...retired].filter((node) => nodes.has(node)),
  };
}

/** The volumes that the group's operation works on. */
export function affectedVolumes({ volumes, operation }: VolumeGroup): readonly string[] {
  const joining = operation?.request.kind === "convert" ? operation.request.volumes : [];
  return [...new Set([...volumes, ...joining])].sort();
}

/** Moves the locations of volumes. Any copy outside the pool is outdated from then on. */
export function relocateVolumes(
  state: ClusterState,
  volumes: readonly string[],
  from: NodeId,
  to: ClusterNode,
  { isRestore = false } = {},
): ClusterState {
  const changes = volumes.flatMap((name) => {
    const record = state.storage?.get(name);
    if (record === undefined) return [];
    const locations = record.locations.map((each) =>
      each.nodeId === from ? relocate(isRestore ? withoutDatabaseUse(each) : each, to) : each,
    );
    return [[name, { ...record, hasOutdatedCopies: true, locations }] as const];
  });
  return withRecords(state, changes);
}

/** Drops the locations on a node that never held data, so that these volumes can go elsewhere. */
export function withoutEmptyLocations(
  state: ClusterState,
  volumes: readonly string[],
  node: NodeId,
): ClusterState {
  const changes = volumes.flatMap((name) => {
    const [record, location] = [state.storage?.get(name), locationOn(state, name, node)];
    if (record?.kind !== "volume" || location?.hasData !== false) return [];
    const locations = record.locations.filter((each) => each !== location);
    return [[name, { ...record, locations }] as const];
  });
  return withRecords(state, changes);
}

function lockOf(state: ClusterState, group: VolumeGroup): VolumeLock | undefined {
  const { id, primary, operation, isActive } = group;
  if (operation === undefined || operation.phase === "preparing") return undefined;
  const volumes = affectedVolumes(group);
  // Tasks wait for a group's first epoch, so only those that use plain data have to stop.
  const isNew =
    operation.request.kind === "convert" &&
    !isActive &&
    (group.epoch === 1 || volumes.every((name) => !locationOn(state, name, primary)?.hasData));
  if (isNew) return undefined;
  const purpose = describePurpose(state, group);
  return { id, group: id, holder: primary, volumes, nodes: [primary], purpose };
}

/** Follows "is being". */
export function describePurpose({ nodes }: ClusterState, group: VolumeGroup): string {
  const request = group.operation?.request;
  const nameOf = (node: NodeId) => nodes.get(node)?.name ?? "a removed node";
  switch (request?.kind) {
    case "convert":
      return "converted for snapshots";
    case "unpool":
      return "taken out of its pool";
    case "move":
      return `moved to ${nameOf(request.to)}`;
    case "restore":
      return "restored from a snapshot";
    case "failover":
      return "failed over";
    case undefined:
      return `activated on ${nameOf(group.primary)}`;
  }
}

function withGroupLock(state: ClusterState, { id }: VolumeGroup, lock: VolumeLock | undefined) {
  const { volumeLocks = [] } = state;
  const before = volumeLocks.find(({ group }) => group === id);
  if (sameValue(before, lock)) return state;
  return withLocks(state, [
    ...volumeLocks.filter((each) => each !== before),
    ...(lock ? [lock] : []),
  ]);
}
