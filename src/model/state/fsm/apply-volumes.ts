// Applies the commands that lock volumes for a copy or import, and record where the data ends up.

import type { NodeId } from "../../../lib/index.ts";
import { pinsToNode } from "../../spec/index.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import { withoutDatabaseUse } from "../databases/database-data.ts";
import { sameValue } from "../same-value.ts";
import { engineVolumesOf, locationsOfVolume, recordNameOf } from "../volumes/engine-volumes.ts";
import { withoutRollbacksTo } from "../volumes/rollback-volumes.ts";
import { storageOf } from "../volumes/storage.ts";
import { nextGeneration, relocate, withRecords } from "../volumes/storage-changes.ts";
import { perNodeSlot } from "../volumes/storage-mounts.ts";
import type { StorageLocation, StorageRecord, VolumeLock } from "../volumes/storage-record.ts";
import { definitionsOfVolume, usesOfVolume } from "../volumes/volume-uses.ts";

const maxVolumeLocks = 100;

export function lockVolumes(state: ClusterState, { lock }: CommandOf<"lock_volumes">): ApplyResult {
  const others = (state.volumeLocks ?? []).filter(({ id }) => id !== lock.id);
  for (const { volumes, nodes, purpose } of others) {
    const volume = volumes.find((each) => lock.volumes.includes(each));
    if (volume === undefined || !nodes.some((node) => lock.nodes.includes(node))) continue;
    return rejected(
      state,
      "conflict",
      `Volume ${volume} is being ${purpose}. Try again when that has finished.`,
    );
  }
  if (others.length < maxVolumeLocks) return accepted(withLocks(state, [...others, lock]));
  return rejected(
    state,
    "conflict",
    `The limit of ${maxVolumeLocks} concurrent volume operations is reached. Wait for one to finish.`,
  );
}

/**
 * Releases a lock and records the new location atomically, so that no task can have written to the
 * original since it was read.
 */
export function unlockVolumes(
  state: ClusterState,
  { id, home, standsInFor }: CommandOf<"unlock_volumes">,
): ApplyResult {
  const { volumeLocks = [] } = state;
  const lock = volumeLocks.find((each) => each.id === id && each.group === undefined);
  if (lock === undefined || (home !== undefined && !state.nodes.has(home))) {
    return rejected(
      state,
      "stale",
      "The volume operation was cancelled: its lock was released or its target node was removed. Try again.",
    );
  }
  const unlocked = withLocks(
    state,
    volumeLocks.filter((each) => each !== lock),
  );
  const node = home && state.nodes.get(home);
  if (node === undefined) return accepted(unlocked);
  const changes = lock.volumes
    .filter((name) => recordNameOf(state, name) === name)
    .filter((name) => definitionsOfVolume(state, name).every(pinsToNode))
    .map((name) => {
      const record = state.storage?.get(name) ?? { kind: "volume", locations: [] };
      // A service whose anonymous volumes were not copied along starts with new ones.
      const locations = record.locations.filter(
        (each) =>
          record.kind !== "image" ||
          engineVolumesOf(name, each).some((volume) => lock.volumes.includes(volume)),
      );
      const isLeftBehind = locations.length < record.locations.length;
      return [
        name,
        isLeftBehind
          ? { ...nextGeneration(record), locations }
          : recordTransfer(record, { node, lock, standsInFor }),
      ] as const;
    });
  return accepted(withRecords(unlocked, changes));
}

type Transfer = {
  readonly node: ClusterNode;
  readonly lock: VolumeLock;
  readonly standsInFor: NodeId | undefined;
};

/** The record after a copy or an import has put the data on a node. */
function recordTransfer(
  record: StorageRecord,
  { node, lock, standsInFor }: Transfer,
): StorageRecord {
  const isCopy = lock.nodes.length > 1;
  if (record.locations.length === 0) {
    return {
      ...record,
      ...(isCopy && { hasOutdatedCopies: true }),
      locations: [relocate({ slot: 1, users: [] }, node)],
    };
  }
  const movable = record.locations.filter(
    ({ slot, nodeId }) => slot !== perNodeSlot || nodeId === node.id,
  );
  const locked = movable.filter(({ nodeId }) => lock.nodes.includes(nodeId));
  // An import on another node replaces data that is lost.
  const losses = movable.filter(({ lost }) => lost !== undefined && !isCopy);
  const lost = losses.find(({ nodeName }) => nodeName === node.name) ?? losses[0];
  const moved = locked.length > 0 ? locked : losses.filter(({ nodeId }) => nodeId === lost?.nodeId);
  const locations = record.locations.map((each) => {
    if (moved.includes(each)) return relocate(isCopy ? each : withoutDatabaseUse(each), node);
    return moved.length === 0 && each.nodeId === standsInFor
      ? { ...each, replacement: node.id }
      : each;
  });
  const leavesCopy = standsInFor !== undefined || moved.some(({ nodeId }) => nodeId !== node.id);
  const isReplaced = !isCopy && moved.length > 0;
  return {
    ...(isReplaced ? nextGeneration(record) : record),
    ...(leavesCopy && { hasOutdatedCopies: true }),
    locations,
  };
}

export function forgetVolume(
  before: ClusterState,
  { volume, nodeId }: CommandOf<"forget_volume">,
): ApplyResult {
  const hadData = locationsOfVolume(before, volume).some((each) => each.nodeId === nodeId);
  const state = hadData ? withoutRollbacksTo(before, volume) : before;
  const changes = [...storageOf(state)].flatMap(([name, record]) => {
    const locations = record.locations.flatMap((each) =>
      afterDeletion(name, each, { volume, nodeId }),
    );
    if (name !== volume && sameValue(locations, record.locations)) return [];
    const isNeeded =
      locations.length > 0 || record.hasOutdatedCopies || usesOfVolume(state, name).length > 0;
    const next =
      locations.length < record.locations.length && record.hasOutdatedCopies
        ? nextGeneration(record)
        : record;
    return [[name, isNeeded ? { ...next, locations } : undefined] as const];
  });
  return accepted(withRecords(state, changes));
}

function afterDeletion(
  name: string,
  location: StorageLocation,
  { volume, nodeId }: Omit<CommandOf<"forget_volume">, "kind">,
): StorageLocation[] {
  const { replacement, ...withoutReplacement } = location;
  if (name === volume && replacement === nodeId) return [withoutReplacement];
  if (location.nodeId !== nodeId) return [location];
  if (location.imageVolumes === undefined)
    return (location.source ?? name) === volume ? [] : [location];
  const imageVolumes = location.imageVolumes.filter((each) => each.name !== volume);
  return imageVolumes.length === 0 ? [] : [{ ...location, imageVolumes }];
}

export function withLocks(
  { volumeLocks: _before, ...state }: ClusterState,
  volumeLocks: readonly VolumeLock[],
): ClusterState {
  return volumeLocks.length === 0 ? state : { ...state, volumeLocks };
}
