// Where a node keeps the copies of its restore points. Each directory of data has a store, with a
// copy for each point. That of an engine's volume lies beside it, on the same file system, and goes
// when the volume does. The data directory has an entry for every store.

import { hash } from "node:crypto";
import { constants, existsSync, readdirSync, realpathSync, rmdirSync, rmSync } from "node:fs";
import { copyFile, rm, stat, statfs, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import { restorePointsPath } from "../../../../node/paths.ts";
import { besideRoot, type Root } from "../databases/restore-files.ts";

type Deps = { readonly dataDirectory: string };

/** A restore point gives way long before a download or a backup does. */
export const maxReserveBytes = 2 * 2 ** 30;

/** The entry of a store in the data directory. */
export function storePathOf({ dataDirectory }: Deps, volume: string, root: Root): string {
  return join(restorePointsPath(dataDirectory), prefixOf(volume) + shorten(root.path));
}

export function prefixOf(volume: string): string {
  return `${shorten(volume)}-`;
}

function shorten(text: string): string {
  return hash("sha256", text).slice(0, 24);
}

/** Returns its real path. */
export async function createStore(deps: Deps, volume: string, root: Root): Promise<string> {
  const entry = storePathOf(deps, volume, root);
  createDirectorySync(restorePointsPath(deps.dataDirectory));
  // A task may be able to write to the directory above a host path.
  const directory = root.volume ? besideRoot(root.path, { id: "copies" }, "release") : entry;
  createDirectorySync(directory);
  if (!existsSync(entry)) await symlink(directory, entry);
  return directory;
}

/** The paths of the entries, also of those whose store has gone with its volume. */
export function listStores({ dataDirectory }: Deps): readonly string[] {
  const parent = restorePointsPath(dataDirectory);
  return listCopies(parent).map((name) => join(parent, name));
}

/** The ids of the copies in a store. */
export function listCopies(store: string): readonly string[] {
  return existsSync(store) ? readdirSync(store) : [];
}

export function removeEmptyStore(entry: string): void {
  if (existsSync(entry)) rmdirSync(realpathSync(entry));
  rmSync(entry, { force: true });
}

/** How much more a disk can take. Negative if its restore points have to go. */
export async function readRoom(path: string): Promise<number> {
  const { bavail, blocks, bsize } = await statfs(path);
  return bavail * bsize - Math.min(maxReserveBytes, (blocks * bsize) / 10);
}

/** Whether copies of a root's files in this directory can share their blocks. */
export async function canClone(directory: string, root: Root): Promise<boolean> {
  if ((await stat(directory)).dev !== (await stat(root.path)).dev) return false;
  const probe = join(directory, `.skein-probe-${crypto.randomUUID()}`);
  try {
    await writeFile(probe, "probe");
    await copyFile(probe, `${probe}-clone`, constants.COPYFILE_FICLONE_FORCE);
    return true;
  } catch {
    return false;
  } finally {
    for (const path of [probe, `${probe}-clone`]) await rm(path, { force: true });
  }
}
