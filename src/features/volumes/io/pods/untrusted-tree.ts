// Works on directories that running containers may change at any moment. Each step goes through a
// descriptor and follows no symlink, so swapping one in cannot redirect it.

import { constants, type Stats } from "node:fs";
import { chmod, chown, lstat, mkdir, readdir, realpath } from "node:fs/promises";
import { basename, dirname, join, relative } from "node:path";
import { type Abortable, codeOf } from "../../../../lib/index.ts";
import { syncDirectory } from "../../../../lib/io/atomic-file.ts";
import { type OpenFile, openFile } from "../../../../lib/io/open-file.ts";

/** O_PATH: pins a file without opening it, which could block on a pipe or affect a device. */
export const pinFlags = 0o10000000 | constants.O_NOFOLLOW;
/** Each level of a walk holds a descriptor. */
export const maxDepth = 512;

/** A path to exactly the pinned file, also for a child process. */
export function pathOfHandle({ fd }: OpenFile): string {
  return `/proc/${process.pid}/fd/${fd}`;
}

/**
 * Pins a file or directory inside `root`. Missing directories are created with the root's mode.
 * @throws if the path leads outside `root`.
 */
export async function openSubpath(root: string, subpath: string): Promise<OpenFile> {
  const base = await realpath(root);
  const names = relative(base, await resolveExisting(join(base, subpath))).split("/");
  if (subpath.startsWith("/") || [...names, ...subpath.split("/")].includes(".."))
    throw new Error(`the subPath ${subpath} leads outside the volume`);
  const { mode } = await lstat(base);
  let current = await openFile(base, pinFlags);
  for (const name of names.filter(Boolean)) {
    await using parent = current;
    current = await openChild(`${pathOfHandle(parent)}/${name}`, mode);
  }
  return current;
}

async function openChild(path: string, mode: number): Promise<OpenFile> {
  const isNew = await mkdir(path).then(() => true, ignoring("EEXIST"));
  const child = await openFile(path, isNew ? pinFlags | constants.O_DIRECTORY : pinFlags);
  try {
    if ((await child.stat()).isSymbolicLink())
      throw new Error(`the symlink ${basename(path)} leads outside the volume, or nowhere`);
    if (!isNew) return child;
    await chmod(pathOfHandle(child), mode & 0o7777);
    // The application syncs its files, but cannot reach the entry of its mount's root.
    await syncDirectory(dirname(path));
    return child;
  } catch (error) {
    await child.close();
    throw error;
  }
}

/** Resolves the symlinks in the part of a path that exists. */
async function resolveExisting(path: string): Promise<string> {
  const resolved = await realpath(path).catch(ignoring("ENOENT"));
  return resolved ?? join(await resolveExisting(dirname(path)), basename(path));
}

type GroupOptions = Abortable & { readonly gid: number; readonly checksRootOnly: boolean };

/** Lets a group read and write a tree, and makes new files inherit the group. */
export async function grantGroup(root: string, options: GroupOptions): Promise<void> {
  const path = await realpath(root);
  if (!options.checksRootOnly || !isGranted(await lstat(path), options.gid))
    await grantEntry(Buffer.from(path), 0, options);
}

/** Paths are bytes, since a name need not be valid UTF-8. */
async function grantEntry(path: Buffer, depth: number, options: GroupOptions): Promise<void> {
  const { gid, signal } = options;
  signal.throwIfAborted();
  if (depth > maxDepth) throw new Error(`its directories are nested deeper than ${maxDepth}`);
  const seen = await lstat(path);
  if (!seen.isDirectory() && isGranted(seen, gid)) return;
  await using handle = await openFile(path, pinFlags);
  const [pinned, stats] = [pathOfHandle(handle), await handle.stat()];
  // A directory comes after its contents, so a granted root means that the walk was completed.
  for (const name of stats.isDirectory() ? await readdir(pinned, "buffer") : [])
    await grantEntry(Buffer.concat([Buffer.from(`${pinned}/`), name]), depth + 1, options).catch(
      ignoring("ENOENT"),
    );
  if (isGranted(stats, gid)) return;
  await chown(pinned, -1, gid);
  await chmod(pinned, (stats.mode & 0o7777) | groupBits(stats));
}

function groupBits(stats: Stats): number {
  return stats.isDirectory() ? 0o2770 : 0o660;
}

function isGranted(stats: Stats, gid: number): boolean {
  return (
    stats.isSymbolicLink() ||
    (stats.gid === gid && (stats.mode & groupBits(stats)) === groupBits(stats))
  );
}

function ignoring(code: string) {
  return (error: unknown): undefined => {
    if (codeOf(error) !== code) throw error;
  };
}
