// Where a restore finds the files of a volume on this node, and where it puts its own.

import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { resolveHostPath } from "../host-paths.ts";
import type { RepositoryAccess } from "../open-repository.ts";
import { stagingPath } from "../snapshot-layout.ts";
import { upgradesPath } from "../upgrade/abandoned-dumps.ts";

export type Subject = { readonly restore: Restore; readonly data: RestoredData };

export type SourcedSubject = Subject & {
  /** For the steps that read a backup. */
  readonly source?: { readonly access: RepositoryAccess; readonly backup: BackupView } | undefined;
  readonly author: string;
};

/** `volume` is the engine's name, and `target` is where an anonymous volume is mounted. */
export type Root = {
  readonly path: string;
  readonly volume?: string;
  readonly target?: string | undefined;
};

/** The directories of some data. A host path may also be a file, or be missing. */
export async function listRoots(
  deps: BackupDeps,
  { volume, repository = "" }: Pick<RestoredData, "volume" | "repository">,
  options: Abortable,
): Promise<readonly Root[]> {
  if (volume.startsWith("/"))
    return [{ path: await resolveHostPath(deps, { path: volume, repository }, options) }];
  const location = locationsOfData(deps.state.get(), volume).find(
    ({ nodeId }) => nodeId === deps.self,
  );
  const parts: readonly { readonly name: string; readonly target?: string }[] = volume.includes("/")
    ? (location?.imageVolumes ?? [])
    : [{ name: volume }];
  const local = await deps.local.forFilling(volume, options);
  const roots: Root[] = [];
  for (const { name, target } of parts) {
    const path = (await local.store.find(name, options))?.mountpoint;
    if (path && existsSync(path)) roots.push({ path, volume: name, target });
  }
  return roots;
}

/** A name on the same file system, which no task mounts. The engine deletes it with its volume. */
export function besideRoot(path: string, { id }: Pick<Restore, "id">, purpose: string): string {
  return join(dirname(path), `.skein-${purpose}-${id}-${basename(path)}`);
}

/** A file which says that a restore has begun to delete the present data. */
export function deletionMarkOf({ path }: Root, restore: Restore): string {
  return besideRoot(path, restore, "deleted");
}

/** A place for the files that a restore needs only until it ends. */
export async function findScratchPath(
  deps: BackupDeps,
  { restore, data }: Subject,
  purpose: "download" | "dump",
  options: Abortable,
): Promise<string> {
  const [root] = data.volume.startsWith("/") ? await listRoots(deps, data, options) : [];
  if (root !== undefined) return besideRoot(root.path, restore, purpose);
  const directory = restore.upgrade ? upgradesPath(deps) : stagingPath(deps);
  createDirectorySync(directory);
  return join(directory, `${purpose}-${restore.id}-${hash("sha256", data.volume)}`);
}

export async function emptyDirectory(path: string, { signal }: Abortable): Promise<void> {
  await runProgram(["find", "-H", path, "-mindepth", "1", "-delete"], { signal });
}
