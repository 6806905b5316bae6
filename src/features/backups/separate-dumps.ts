// A dump that has no room in its volume is a snapshot of its own, which the volume's backup names.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { type RepositorySnapshot, sequenceOf } from "./repository-snapshot.ts";
import { backupsInSeries, parseVolumeBackups, type Series } from "./volume-snapshot.ts";

const hostPrefix = "dump:";

/** A node of 0.6 would delete a backup without its dump, and cannot load one. */
export const separateDumpMinVersion = 11;

/** `orderTags` are those that its backup is going to get. */
export function toDumpLabels(
  { volume, replica, lineage, cluster, atMs }: Series & Pick<BackupView, "atMs">,
  orderTags: RepositorySnapshot["tags"],
): Omit<RepositorySnapshot, "id"> {
  const tags = { skein: "dump", replica, lineage, cluster, ...orderTags };
  return { host: hostPrefix + volume, atMs, tags };
}

/**
 * The dumps that no backup needs once `expired` are deleted. One that no backup names may be of
 * one that is under way, unless its series has got that far.
 */
export function listUnusedDumps(
  snapshots: readonly RepositorySnapshot[],
  expired: readonly string[],
): readonly string[] {
  const backups = parseVolumeBackups(snapshots);
  const deleted = new Set(expired);
  const kept = backups.filter(({ id }) => !deleted.has(id));
  const needed = new Set(kept.map(({ command }) => command?.snapshot));
  const isOvertaken = ({ host, tags }: RepositorySnapshot) => {
    const { replica = "", lineage = "", cluster = "" } = tags;
    const series = { volume: host.slice(hostPrefix.length), replica, lineage, cluster };
    const own = sequenceOf(tags) ?? Infinity;
    return backupsInSeries(backups, series).some(({ sequence = 0 }) => sequence >= own);
  };
  return snapshots
    .filter(({ id, tags }) => tags["skein"] === "dump" && !needed.has(id))
    .filter(isOvertaken)
    .map(({ id }) => id);
}
