// Builds a tree from the files of a mirror. No container can reach the paths that this writes to.

import {
  chmodSync,
  lchownSync,
  linkSync,
  lstatSync,
  lutimesSync,
  mkdirSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { dirname } from "node:path";
import type { MirroredEntry } from "./file-mirror.ts";
import { type Entry, pathIn, typeOf, walkTree } from "./walk-tree.ts";

/** Creates only directories and regular files, so that nothing can be written through a link. */
export function placeFiles(entries: readonly MirroredEntry[], root: string): void {
  mkdirSync(dirname(root), { recursive: true });
  for (const { path, stats, copy } of entries) {
    if (copy !== undefined) linkSync(copy, pathIn(root, path));
    else if (stats.isDirectory()) mkdirSync(pathIn(root, path));
  }
}

/** Deletes from a later listing of the tree whatever the mirror does not have in that form. */
export function pruneToEntries(entries: readonly Entry[], root: string): void {
  const byPath = new Map(entries.map((entry) => [entry.path, entry]));
  for (const found of walkTree({ root })) {
    const entry = byPath.get(found.path);
    const isSame =
      entry !== undefined &&
      typeOf(entry.stats) === typeOf(found.stats) &&
      entry.target?.equals(found.target ?? Buffer.alloc(0)) !== false;
    if (!isSame) rmSync(found.at, { recursive: true });
  }
}

/** Adds the missing links, and corrects the owners, modes and times that differ from the mirror's. */
export function finishTree(entries: readonly Entry[], root: string): void {
  for (const { path, stats, target } of entries.toReversed()) {
    const at = pathIn(root, path);
    const inspect = () => lstatSync(at, { bigint: true, throwIfNoEntry: false });
    if (target && inspect() === undefined) symlinkSync(target, at);
    const found = inspect();
    // A pipe or a device that was deleted just after the pause.
    if (found === undefined) continue;
    if (stats.isFile() && found.size !== stats.size)
      throw new Error(`cp has changed the copy of ${path}. Install GNU coreutils.`);
    // Even a change to the same owner would clear a program's capabilities.
    const hasOwner = found.uid === stats.uid && found.gid === stats.gid;
    if (!hasOwner) lchownSync(at, Number(stats.uid), Number(stats.gid));
    if (!target && (!hasOwner || found.mode !== stats.mode)) chmodSync(at, Number(stats.mode));
    if (found.mtimeNs !== stats.mtimeNs) lutimesSync(at, stats.atime, stats.mtime);
  }
}
