// How the backups of volumes are labeled in a repository, and which of them expire.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { perNodeSlot, type StorageLocation } from "../../model/state/index.ts";
import { expiredSnapshots, type RepositorySnapshot } from "./repository-snapshot.ts";

/** The backups that one cluster has made of one line of data. Only they supersede each other. */
export type Series = Pick<BackupView, "volume" | "replica" | "lineage" | "cluster">;

export function replicaOf({ slot, nodeName }: StorageLocation): string {
  return slot === perNodeSlot ? nodeName : String(slot);
}

export function toSnapshotLabels(backup: Omit<BackupView, "id">): Omit<RepositorySnapshot, "id"> {
  const { volume, atMs, replica, lineage, cluster, method, isEmpty, siblings } = backup;
  const tags = {
    skein: "volume",
    replica,
    lineage,
    cluster,
    method,
    ...(isEmpty && { empty: "true" }),
    ...(siblings.length > 0 && { siblings: siblings.join("~") }),
  };
  return { host: volume, atMs, tags };
}

/** Leaves out the snapshots that are no backups of volumes. */
export function parseVolumeBackups(snapshots: readonly RepositorySnapshot[]): BackupView[] {
  return snapshots.flatMap(({ id, atMs, host: volume, tags }) => {
    const { skein, replica, lineage, cluster, method = "live", empty, siblings } = tags;
    if (skein !== "volume" || !replica || !lineage || !cluster) return [];
    const content = { method, isEmpty: empty !== undefined, siblings: siblings?.split("~") ?? [] };
    return { id, atMs, volume, replica, lineage, cluster, ...content };
  });
}

export function backupsInSeries(backups: readonly BackupView[], series: Series): BackupView[] {
  const keys = ["volume", "replica", "lineage", "cluster"] as const;
  return backups.filter((each) => keys.every((key) => each[key] === series[key]));
}

/** False if the node failed between the uploads of volumes that belong together. */
export function hasSiblings(
  all: readonly BackupView[],
  { siblings, atMs, cluster }: BackupView,
): boolean {
  return siblings.every((volume) =>
    all.some((each) => each.volume === volume && each.atMs === atMs && each.cluster === cluster),
  );
}

/**
 * The last backup with files never expires, however long the volume has been empty. Nor does the
 * last one that matches its siblings, however long their backups have failed.
 */
export function expiredBackups(backups: readonly BackupView[], series: Series, sinceMs: number) {
  const own = backupsInSeries(backups, series);
  const kept = [
    own.findLast(({ isEmpty }) => !isEmpty),
    own.findLast((each) => hasSiblings(backups, each)),
  ];
  return expiredSnapshots(own, sinceMs).filter((each) => !kept.includes(each));
}
