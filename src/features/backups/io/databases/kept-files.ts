// Keeps the files that a restore replaces, until it has succeeded. They are hard links, which take
// no space: their services are stopped, and a restore deletes files instead of writing to them.

import { existsSync, statSync } from "node:fs";
import { rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { partialSuffix, removeTree } from "../download.ts";
import {
  besideRoot,
  emptyDirectory,
  findScratchPath,
  listRoots,
  type Subject,
} from "./restore-files.ts";

/** Does nothing once the files are kept, because the volume may have the restored ones by then. */
export async function keepFiles(deps: BackupDeps, { restore, data }: Subject, options: Abortable) {
  if (!data.hadData || data.group !== undefined) return;
  for (const { path } of await listRoots(deps, data, options)) {
    const kept = besideRoot(path, restore, "replaced");
    if (existsSync(kept) || !existsSync(path)) continue;
    await removeTree(kept + partialSuffix, options);
    await linkTree(path, kept + partialSuffix, options);
    await rename(kept + partialSuffix, kept);
    await runProgram(["sync", "-f", kept], options);
  }
}

/** A pool goes back to its snapshot instead. */
export async function revertFiles(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { restore, data } = subject;
  if (data.group !== undefined) return;
  if (!data.hadData) return await invalidate(deps, subject, options);
  const local = await deps.local.forFilling(data.volume, options);
  for (const { path, volume } of await listRoots(deps, data, options)) {
    const kept = besideRoot(path, restore, "replaced");
    if (!existsSync(kept)) continue;
    // The directory itself stays, because its inode identifies the data.
    const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory();
    await (isDirectory ? emptyDirectory(path, options) : removeTree(path, options));
    await linkTree(kept, path, options);
    if (volume !== undefined) await local.markComplete(volume);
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
  const roots = data.group === undefined ? await listRoots(deps, data, options) : [];
  for (const { path } of roots) await discard(besideRoot(path, restore, "replaced"), options);
  await discardScratch(deps, subject, options);
}

export async function discardScratch(deps: BackupDeps, subject: Subject, options: Abortable) {
  for (const purpose of ["download", "dump"] as const)
    await discard(await findScratchPath(deps, subject, purpose, options), options);
}

async function discard(path: string, options: Abortable): Promise<void> {
  await removeTree(path, options);
  await removeTree(path + partialSuffix, options);
}

/** Copies the files if one of the two is a mount point. */
async function linkTree(from: string, to: string, { signal }: Abortable): Promise<void> {
  const target = existsSync(to) ? to : dirname(to);
  const method = statSync(from).dev === statSync(target).dev ? "--link" : "--reflink=auto";
  await runProgram(["cp", "--archive", "--no-target-directory", method, from, to], { signal });
  await runProgram(["sync", "-f", to], { signal });
}
