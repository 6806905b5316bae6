// What a pass has found in a tree, in one string for each entry. An object of the file's status
// takes twenty times the memory.

import type { BigIntStats } from "node:fs";
import type { Visit } from "./walk-tree.ts";

export type ListedEntry = {
  readonly path: string;
  /** Hard links share it. */
  readonly inode: string;
  readonly size: number;
  readonly mtimeNs: bigint;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  /** Empty unless it is a symbolic link. */
  readonly target: Buffer;
};

/** The stamp of each path. A directory precedes its contents. */
export type TreeListing = ReadonlyMap<string, string>;

export function inodeOf({ dev, ino }: BigIntStats): string {
  return [dev, ino].join("-");
}

/** Differs after a change of the entry. Joining gives one flat string, where a template gives a tree. */
export function stampOf({ stats, target }: Pick<Visit, "stats" | "target">): string {
  const { dev, ino, size, mtimeNs, ctimeNs, mode, uid, gid } = stats;
  return [dev, ino, size, mtimeNs, ctimeNs, mode, uid, gid, target?.toString("hex")].join(" ");
}

export function parseStamp(path: string, stamp: string): ListedEntry {
  const [dev, ino, size, mtimeNs = "", , mode, uid, gid, target = ""] = stamp.split(" ");
  return {
    path,
    inode: `${dev}-${ino}`,
    size: Number(size),
    mtimeNs: BigInt(mtimeNs),
    mode: Number(mode),
    uid: Number(uid),
    gid: Number(gid),
    target: Buffer.from(target, "hex"),
  };
}

export function* listEntries(listing: TreeListing): Generator<ListedEntry> {
  for (const [path, stamp] of listing) yield parseStamp(path, stamp);
}
