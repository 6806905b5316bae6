// Groups the data that has backups: into projects, which are backed up as one, and their batches.

import type { NodeId } from "../../lib/index.ts";
import { namespaceOfData } from "../../model/state/backups/coverage-report.ts";
import { type VolumeBackup, volumeBackups } from "../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";

/** The volumes of one pool or replica that have one schedule. They are backed up together or not at all. */
export type Batch = {
  readonly node: NodeId;
  readonly members: readonly VolumeBackup[];
  readonly cron: string;
  readonly timezone: string;
  readonly method: "snapshot" | "stopped" | "live";
  readonly group: string | undefined;
};

export type Project = {
  /** The namespace or, for data that belongs to none, its own name. */
  readonly name: string;
  readonly batches: readonly Batch[];
  /** It also has the data that is in no batch. */
  readonly members: readonly VolumeBackup[];
};

const cache = new WeakMap<ClusterState, readonly Project[]>();

/** A volume that several namespaces use takes its whole batch into one of them. */
export function listProjects(state: ClusterState): readonly Project[] {
  return cache.getOrInsertComputed(state, () => {
    const batches = listBatches(state);
    const batchOf = new Map(batches.flatMap((batch) => batch.members.map((each) => [each, batch])));
    const byName = Map.groupBy(volumeBackups(state), (member) => {
      const first = batchOf.get(member)?.members[0] ?? member;
      return namespaceOfData(first) ?? first.volume;
    });
    return [...byName].map(([name, members]) => {
      const own = new Set(members.flatMap((member) => batchOf.get(member) ?? []));
      return { name, batches: [...own], members };
    });
  });
}

export function findProject(state: ClusterState, volume: string): Project | undefined {
  return listProjects(state).find(({ members }) => members.some((each) => each.volume === volume));
}

export function batchesOn(state: ClusterState, node: NodeId): readonly Batch[] {
  return listProjects(state).flatMap(({ batches }) => batches.filter((each) => each.node === node));
}

/** Lost data is in no batch. */
function listBatches(state: ClusterState): readonly Batch[] {
  const byKey = new Map<string, Batch>();
  for (const member of volumeBackups(state)) {
    const { volume, location, spec } = member;
    if (location.lost || awaitsRepository(state, member)) continue;
    const { cron, timezone, stops } = spec;
    const group = groupOfVolume(state, volume)?.id;
    const method = group ? "snapshot" : stops ? "stopped" : "live";
    const own: Batch = { node: location.nodeId, members: [member], cron, timezone, method, group };
    const joined = new Set(keysOf(own).flatMap((key) => byKey.get(key) ?? []));
    const batch = { ...own, members: [...joined, own].flatMap(({ members }) => members) };
    for (const key of keysOf(batch)) byKey.set(key, batch);
  }
  return [...new Set(byKey.values())];
}

/** The leader opens the cluster's repository first, so that a mistyped address gets no data. */
export function awaitsRepository(state: ClusterState, { origin }: VolumeBackup): boolean {
  return origin === "cluster" && state.clusterBackup?.status?.repositoryId === undefined;
}

/** Batches with a common key belong together: they are alike, and share a pool or a replica. */
function keysOf({ node, members, cron, timezone, method, group }: Batch): readonly string[] {
  const ties = members.flatMap(
    ({ volume, location: { users, slot } }) =>
      group ?? [volume, ...users.map((user) => `${user}#${slot}`)],
  );
  return ties.map((tie) => JSON.stringify([node, cron, timezone, method, tie]));
}
