// Keeps the files that a restore replaces, and puts them back. They are hard links, which cost no
// copy: their services are stopped, and a restore deletes files instead of writing to them.
//
// No service may start while a kept file is also in its volume, since a write would change both.

import { existsSync, readFileSync, renameSync, statSync } from "node:fs";
import { chmod, mkdir, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { writeFileInPlaceSync } from "../../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import { isPointCopy } from "../../../../model/state/backups/restores.ts";
import { recordNameOf, storageOf } from "../../../../model/state/index.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { partialSuffix, removeTree } from "../download.ts";
import { canLink, requireRoomForCopy } from "../restore-room.ts";
import {
  besideRoot,
  deletionMarkOf,
  emptyDirectory,
  findScratchPath,
  listRoots,
  type Root,
  type Subject,
} from "./restore-files.ts";

/** Beside the kept files of a synced folder, the base of their next merge. */
export const syncSuffix = ".sync";
export const deletedSuffix = ".deleted";

/** Where the restore with this id keeps the files of a root. */
export function keptPathOf({ path }: Root, id: string): string {
  return besideRoot(path, { id }, "replaced");
}

/** Takes the place of an id, for the files that a restore builds from a restore point. */
export function pointKeeperOf({ id }: Subject["restore"]): string {
  return `${id}-point`;
}

/** The id under which the files are kept that a restore moves into a volume. */
function sourceOf({ restore, data }: Subject): string {
  return data.point === undefined ? (restore.undoes ?? restore.id) : pointKeeperOf(restore);
}

export async function keepFiles(deps: BackupDeps, { restore, data }: Subject, options: Abortable) {
  if (!data.hadData || data.group !== undefined) return;
  for (const root of await listRoots(deps, data, options))
    await keep(deps, root, restore.id, options);
}

/** Does nothing once the files are kept, because the volume may have the restored ones by then. */
async function keep(deps: BackupDeps, root: Root, id: string, options: Abortable): Promise<void> {
  const { path, volume } = root;
  const kept = keptPathOf(root, id);
  if (existsSync(kept) || !existsSync(path)) return;
  await removeTree(kept + partialSuffix, options);
  await linkTree(deps, { from: path, to: kept + partialSuffix }, options);
  const isSynced = volume !== undefined && isSyncedVolume(deps, volume);
  const syncState = isSynced && (await deps.syncStates?.exportState(volume, options));
  if (syncState) writeFileInPlaceSync(kept + syncSuffix, syncState);
  await rename(kept + partialSuffix, kept);
  await runProgram(["sync", "-f", kept], options);
}

function isSyncedVolume({ state }: BackupDeps, volume: string): boolean {
  return storageOf(state.get()).get(recordNameOf(state.get(), volume))?.kind === "synced";
}

/** The directory itself stays, because its inode identifies the data. */
async function putBack(deps: BackupDeps, root: Root, id: string, options: Abortable) {
  const { path, volume } = root;
  const kept = keptPathOf(root, id);
  if (volume !== undefined) await deps.local.markIncomplete(volume);
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory();
  await (isDirectory ? emptyDirectory(path, options) : removeTree(path, options));
  await linkTree(deps, { from: kept, to: path }, options);
  if (volume === undefined) return;
  if (existsSync(kept + syncSuffix))
    await deps.syncStates?.importState(volume, readFileSync(kept + syncSuffix, "utf8"), options);
  await deps.local.markComplete(volume);
}

/** @throws BackupError unless an undo finds the files of the earlier restore, or has moved them already. */
export async function requireReplacedFiles(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { restore, data } = subject;
  const keepers = [sourceOf(subject), restore.id];
  const roots = await listRoots(deps, data, options);
  if (roots.some((root) => keepers.some((keeper) => existsSync(keptPathOf(root, keeper)))))
    return roots;
  throw new BackupError(
    "not_found",
    `${data.node} no longer has the replaced data of ${data.volume}. Restore a backup instead.`,
  );
}

/** Exchanges the present files for those that an earlier restore has kept, or of a restore point. */
export async function swapFiles(deps: BackupDeps, subject: Subject, options: Abortable) {
  const source = sourceOf(subject);
  for (const root of await requireReplacedFiles(deps, subject, options)) {
    if (!existsSync(keptPathOf(root, source))) continue;
    await keep(deps, root, subject.restore.id, options);
    await putBack(deps, root, source, options);
    await discardKept([keptPathOf(root, source)], options);
  }
}

export async function emptyFiles(deps: BackupDeps, subject: Subject, options: Abortable) {
  await keepFiles(deps, subject, options);
  for (const { path, volume } of await listRoots(deps, subject.data, options)) {
    if (volume !== undefined) await deps.local.markIncomplete(volume);
    await emptyDirectory(path, options);
    await runProgram(["sync", "-f", path], options);
    if (volume !== undefined) await deps.local.markComplete(volume);
  }
}

/** A pool goes back to its snapshot instead. */
export async function revertFiles(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { restore, data } = subject;
  if (data.group !== undefined) return;
  if (!data.hadData) return await invalidate(deps, subject, options);
  for (const root of await listRoots(deps, data, options)) {
    if (!existsSync(keptPathOf(root, restore.id))) continue;
    // The volume has the only copy of what an undo has brought back.
    if (restore.undoes !== undefined && data.point === undefined)
      await keep(deps, root, restore.undoes, options);
    await putBack(deps, root, restore.id, options);
  }
}

/** Where there was no data, no task may start on what the failed restore has left. */
async function invalidate(deps: BackupDeps, { data }: Subject, options: Abortable) {
  const isRecorded = locationsOfData(deps.state.get(), data.volume).some(
    ({ nodeId, lost }) => nodeId === deps.self && !lost,
  );
  if (!isRecorded) return;
  for (const { path, volume } of await listRoots(deps, data, options)) {
    if (volume === undefined) await removeTree(path, options);
    else await deps.local.markIncomplete(volume);
  }
}

export async function discardFiles(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { restore, data } = subject;
  const staysKept = restore.keepMs !== undefined && !restore.isReverted;
  const roots = data.group === undefined && !staysKept ? await listRoots(deps, data, options) : [];
  await discardKept(
    roots.map((root) => keptPathOf(root, restore.id)),
    options,
  );
  for (const root of roots) await rm(deletionMarkOf(root, restore), { force: true });
  await discardScratch(deps, subject, options);
}

/** The files are out of reach before the first `await`, so that nothing brings back a part of them. */
export async function discardKept(paths: readonly string[], options: Abortable): Promise<void> {
  for (const path of paths.filter(existsSync)) renameSync(path, path + deletedSuffix);
  for (const path of paths) {
    await rm(path + syncSuffix, { force: true });
    await removeTree(path + deletedSuffix, options);
    await removeTree(path + partialSuffix, options);
  }
}

export async function discardScratch(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { restore, data } = subject;
  const roots = isPointCopy(data) ? await listRoots(deps, data, options) : [];
  await discardKept(
    roots.map((root) => keptPathOf(root, pointKeeperOf(restore))),
    options,
  );
  for (const purpose of ["download", "dump"] as const) {
    const path = await findScratchPath(deps, subject, purpose, options);
    await removeTree(path, options);
    await removeTree(path + partialSuffix, options);
  }
}

/** Copies the files if one of the two is a mount point. */
async function linkTree(
  deps: BackupDeps,
  { from, to }: { readonly from: string; readonly to: string },
  { signal }: Abortable,
): Promise<void> {
  const target = existsSync(to) ? to : dirname(to);
  const isDirectory = statSync(from).isDirectory();
  const isLinked = await canLink(isDirectory ? from : dirname(from), target);
  if (target !== to && !isLinked) await requireRoomForCopy(deps, { from, to: target }, { signal });
  if (isDirectory) {
    await mkdir(to, { recursive: true });
    // Directories would inherit, and keep, a setgid bit.
    await chmod(to, 0o700);
  }
  const method = isLinked ? "--link" : "--reflink=auto";
  await runProgram(["cp", "--archive", "--no-target-directory", method, from, to], { signal });
  await runProgram(["sync", "-f", to], { signal });
}
