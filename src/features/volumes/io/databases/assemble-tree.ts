// Builds a tree from the files of a mirror. No container can reach the paths that this writes to.

import {
  chmodSync,
  constants,
  lchownSync,
  linkSync,
  lstatSync,
  lutimesSync,
  mkdirSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { listEntries, parseStamp, type TreeListing } from "./tree-listing.ts";
import { pathIn, typeOf, walkTree } from "./walk-tree.ts";

/**
 * Creates only directories and regular files, so that nothing can be written through a link.
 * `copies` is the mirror's directory.
 */
export function placeFiles(listing: TreeListing, root: string, copies: string): void {
  mkdirSync(dirname(root), { recursive: true });
  for (const entry of listEntries(listing)) {
    const at = pathIn(root, entry.path);
    if (typeOf(entry) === constants.S_IFREG) linkSync(join(copies, entry.inode), at);
    if (typeOf(entry) === constants.S_IFDIR) mkdirSync(at);
  }
}

/** Deletes from a later listing of the tree whatever the mirror does not have in that form. */
export function pruneToEntries(listing: TreeListing, root: string): void {
  for (const { path, stats, target = Buffer.alloc(0), at } of walkTree({ root })) {
    const stamp = listing.get(path);
    const entry = stamp === undefined ? undefined : parseStamp(path, stamp);
    const isSame = entry && typeOf(entry) === typeOf(stats) && entry.target.equals(target);
    if (!isSame) rmSync(at, { recursive: true });
  }
}

/** Adds the missing links, and corrects the owners, modes and times that differ from the mirror's. */
export function finishTree(listing: TreeListing, root: string): void {
  const inspect = (at: Buffer) => lstatSync(at, { bigint: true, throwIfNoEntry: false });
  for (const { path, target } of listEntries(listing)) {
    const at = pathIn(root, path);
    if (target.length > 0 && inspect(at) === undefined) symlinkSync(target, at);
  }
  for (const { path, size, mtimeNs, mode, uid, gid, target } of listEntries(listing)) {
    const at = pathIn(root, path);
    const found = inspect(at);
    // A pipe or a device that was deleted just after the pause.
    if (found === undefined) continue;
    if (typeOf({ mode }) === constants.S_IFREG && Number(found.size) !== size)
      throw new Error(`cp has changed the copy of ${path}. Install GNU coreutils.`);
    // Even a change to the same owner would clear a program's capabilities.
    const hasOwner = Number(found.uid) === uid && Number(found.gid) === gid;
    if (!hasOwner) lchownSync(at, uid, gid);
    if (target.length === 0 && (!hasOwner || Number(found.mode) !== mode)) chmodSync(at, mode);
    const mtime = new Date(Number(mtimeNs / 1_000_000n));
    if (found.mtimeNs !== mtimeNs) lutimesSync(at, mtime, mtime);
  }
}
