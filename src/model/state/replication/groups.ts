// Queries over volume groups.

import type { NodeId } from "../../../lib/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { storageOfTask } from "../volumes/storage-mounts.ts";
import type { SnapshotRef, VolumeGroup, VolumeGroups } from "./volume-group.ts";

const noGroups: VolumeGroups = new Map();
const indexes = new WeakMap<VolumeGroups, VolumeGroups>();

export function groupsOf({ volumeGroups }: ClusterState): VolumeGroups {
  return volumeGroups ?? noGroups;
}

/** The group whose pool has a volume's data. */
export function groupOfVolume(state: ClusterState, volume: string): VolumeGroup | undefined {
  const group = groupForVolume(state, volume);
  return group?.volumes.includes(volume) ? group : undefined;
}

/** Like {@link groupOfVolume}, but also while its conversion runs, or after that has failed. */
export function groupForVolume(state: ClusterState, volume: string): VolumeGroup | undefined {
  const index = indexes.getOrInsertComputed(groupsOf(state), (groups) => {
    const entries = (list: (group: VolumeGroup) => readonly string[]) =>
      groups.values().flatMap((group) => list(group).map((name) => [name, group] as const));
    return new Map([...entries(joiningVolumes), ...entries(({ volumes }) => volumes)]);
  });
  return index.get(volume);
}

/** The volumes of a conversion that is running or has failed. */
export function joiningVolumes(group: VolumeGroup): readonly string[] {
  const { operation, outcome, volumes } = group;
  const request =
    operation?.request ?? (outcome?.error === undefined ? undefined : outcome.request);
  if (request?.kind !== "convert" || isDeleted(group)) return [];
  return request.volumes.filter((name) => !volumes.includes(name));
}

/** The groups whose data a task mounts, also after its service was removed. */
export function groupsOfTask(state: ClusterState, task: Task): readonly VolumeGroup[] {
  if (state.volumeGroups === undefined) return [];
  const names = task.held?.storage ?? storageOfTask(state, task).map(({ name }) => name);
  return [...new Set(names.flatMap((name) => groupOfVolume(state, name) ?? []))];
}

/** A deleted group stays until its nodes have deleted their pools, with all snapshots. */
export function isDeleted({ volumes, epoch }: VolumeGroup): boolean {
  return volumes.length === 0 && epoch > 0;
}

export function locationOn({ storage }: ClusterState, volume: string, node: NodeId) {
  return storage?.get(volume)?.locations.find(({ nodeId }) => nodeId === node);
}

/** Whether a task cannot have started, because it mounts a new volume that is not in the pool yet. */
export function awaitsPool(state: ClusterState, group: VolumeGroup, task: Task): boolean {
  const joining = joiningVolumes(group);
  return storageOfTask(state, task).some(({ name }) => {
    const location = locationOn(state, name, group.primary);
    return joining.includes(name) && !location?.hasData && location?.users.length === 0;
  });
}

/** `volume shop_data`. Users know a group by its first volume. */
export function describeGroup(group: VolumeGroup): string {
  const [name] = [...group.volumes, ...joiningVolumes(group)];
  return name === undefined ? `volume group ${group.id}` : `volume ${name}`;
}

type SnapshotId = Pick<SnapshotRef, "epoch" | "sequence">;

export function snapshotName({ epoch, sequence }: SnapshotId): string {
  return `${epoch}-${sequence}`;
}

/** Orders snapshots from old to new. */
export function compareSnapshots(a: SnapshotId, b: SnapshotId): number {
  return a.epoch - b.epoch || a.sequence - b.sequence;
}

/** The snapshot from which an epoch started, by default the current one. */
export function originOf(group: VolumeGroup, epoch = group.epoch): SnapshotRef | undefined {
  return group.origins.find((origin) => origin.epoch === epoch)?.snapshot;
}

/** Whether a failover may continue from a snapshot. A later epoch is one that the state has lost. */
export function isPromotable(group: VolumeGroup, snapshot: SnapshotId): boolean {
  return snapshot.epoch > group.epoch || isAncestor(group, snapshot);
}

/** Whether the current data descends from a snapshot. False if that is too long ago to tell. */
export function isAncestor(group: VolumeGroup, snapshot: SnapshotId): boolean {
  if (snapshot.epoch === group.epoch) return true;
  let origin = originOf(group);
  while (origin !== undefined && origin.epoch > snapshot.epoch)
    origin = originOf(group, origin.epoch);
  return origin?.epoch === snapshot.epoch && snapshot.sequence <= origin.sequence;
}
