// Decides whether the dump in a backup takes the place of its files, and finds it in its volume.

import { posix } from "node:path";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { listMountingContainers } from "../../../../model/state/backups/backup-command.ts";
import { databaseTypes } from "../../../../model/state/backups/backup-status.ts";
import type { RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { type ClusterState, findLocation } from "../../../../model/state/index.ts";
import type { StorageMount } from "../../../../model/state/volumes/storage-mounts.ts";

/** The kind of database whose files were read while it wrote, among backups of one instant. */
function findInconsistentType(backups: readonly BackupView[]) {
  return databaseTypes.find((type) =>
    backups.some(({ method, database }) => method === "live" && database === type),
  );
}

/** `siblings` includes `backup`. Undefined if the files are restored as they are. */
export function planDump(
  state: ClusterState,
  mount: StorageMount,
  { command }: BackupView,
  siblings: readonly BackupView[],
): RestoredData["dump"] {
  const type = findInconsistentType(siblings);
  const { dump: path, container, snapshot } = command ?? {};
  if (type === undefined || path === undefined) return undefined;
  // Only a copy of the file can replace it while the application is stopped.
  if (type === "sqlite" && /\.(?:sql|gz|zst|xz|bz2)$/.test(path)) return undefined;
  const [place] = listPlaces(state, mount, container)
    .filter(({ target }) => path.startsWith(posix.join(target, "/")))
    .sort((a, b) => b.target.length - a.target.length);
  if (place === undefined) return undefined;
  return {
    type,
    file: posix.join(place.subpath ?? "", posix.relative(place.target, path)),
    ...(mount.kind === "image" && { target: place.target }),
    ...(container && { container }),
    ...(snapshot && { isSeparate: true }),
  };
}

/** Where a container, by default the main one, mounts some storage. */
function listPlaces(
  state: ClusterState,
  mount: StorageMount,
  container: string | undefined,
): readonly { readonly target: string; readonly subpath?: string | undefined }[] {
  if (mount.kind === "image") return findLocation(state, mount)?.imageVolumes ?? [];
  const found = listMountingContainers(state, mount.name).find(
    ({ service, name, isMain }) =>
      service === mount.service && (container === undefined ? isMain : name === container),
  );
  return (found?.storage ?? []).map(({ spec }) => spec).filter((spec) => spec !== undefined);
}
