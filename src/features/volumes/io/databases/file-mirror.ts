// Keeps copies of files that are being written, and updates them in passes.

import {
  closeSync,
  constants,
  copyFileSync,
  fdatasyncSync,
  ftruncateSync,
  linkSync,
  lstatSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statfsSync,
  unlinkSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { inodeOf, stampOf, type TreeListing } from "./tree-listing.ts";
import { pin, type Tree, type Visit, walkTree } from "./walk-tree.ts";

export type Pass = {
  /** The inode numbers of the files that a process had mapped just before the pass. */
  readonly mapped: ReadonlySet<bigint>;
  /** A file that has changed since then may change again without getting other timestamps. */
  readonly settledBeforeMs: number;
  /** Does nothing that can wait. */
  readonly isFinal: boolean;
  /** No writer is running. */
  readonly isIdle?: boolean;
};

/** What a mirror leaves on the disk beside its files. This is a stored format. */
export type SavedMirror = {
  readonly listings: readonly (readonly (readonly [path: string, stamp: string])[])[];
  /** The stamps that every later write is certain to change. */
  readonly trusted: readonly string[];
};

export type Resumption = {
  /** The file system has reflinks. */
  readonly clones: boolean;
  /** The files of an earlier mirror, which this one shares while they have these stamps. */
  readonly base: { readonly directory: string; readonly trusted: ReadonlySet<string> } | undefined;
};

/** Both chunks stay in the processor's cache while they are compared. */
const chunkBytes = 256 * 1024;
const blockBytes = 4 * 1024;
/** A database's own sync may have to wait for all unwritten data on its disk. */
const maxUnsyncedBytes = 16 * 2 ** 20;
/** ext4, XFS and btrfs. Others, such as tmpfs and ZFS, date a write through a mapping late or never. */
const typesWithTimelyStamps = new Set([0xef53, 0x58465342, 0x9123683e]);

/** The mirror's calls block, so it belongs in a thread of its own. */
export class FileMirror {
  readonly #directory: string;
  readonly #trees: readonly Tree[];
  /**
   * By inode, which names the copy, so that a renamed file is not copied again. It has the file's
   * stamp if every later write is certain to change that.
   */
  #copies = new Map<string, string | undefined>();
  readonly #listings: Map<string, string>[];
  /** For each tree, the files of the last full pass whose stamps prove nothing. */
  readonly #recent: string[][];
  readonly #chunks = [Buffer.alloc(chunkBytes), Buffer.alloc(chunkBytes)] as const;
  #resumption: Resumption = { clones: false, base: undefined };

  constructor(directory: string, trees: readonly Tree[]) {
    this.#directory = directory;
    this.#trees = trees;
    this.#listings = trees.map(() => new Map());
    this.#recent = trees.map(() => []);
  }

  /** What the last pass has found in each tree. */
  get listings(): readonly TreeListing[] {
    return this.#listings;
  }

  /** Takes over whatever files its directory has, of which a pass then writes only the changes. */
  resume(resumption: Resumption): void {
    this.#resumption = resumption;
    this.#copies = new Map(readdirSync(this.#directory).map((inode) => [inode, undefined]));
  }

  /** Deletes the files that the last pass has not found, and describes the others. */
  save(): SavedMirror {
    for (const inode of readdirSync(this.#directory))
      if (!this.#copies.has(inode)) unlinkSync(join(this.#directory, inode));
    const trusted = [...this.#copies.values()].filter((stamp) => stamp !== undefined);
    return { listings: this.#listings.map((listing) => [...listing]), trusted };
  }

  load({ listings }: SavedMirror): void {
    for (const [index, entries] of listings.entries()) this.#listings[index] = new Map(entries);
  }

  /** The disk space that the files take, and the CPU time of a walk, which no cold cache prolongs. */
  measure(): { readonly bytes: number; readonly walkMs: number } {
    const start = process.threadCpuUsage();
    const visits = this.#trees.values().flatMap(walkTree);
    const bytes = visits.reduce((sum, { stats }) => sum + Number(stats.blocks) * 512, 0);
    const { user, system } = process.threadCpuUsage(start);
    return { bytes, walkMs: (user + system) / 1_000 };
  }

  update(pass: Pass): void {
    const earlier = this.#copies;
    this.#copies = new Map();
    for (const [index, tree] of this.#trees.entries()) {
      const listing = new Map<string, string>();
      const recent: string[] = [];
      this.#listings[index] = listing;
      this.#recent[index] = recent;
      for (const visit of walkTree(tree)) {
        const stamp = stampOf(visit);
        if (visit.stats.isFile()) {
          const inode = inodeOf(visit.stats);
          if (!this.#copies.has(inode) && !this.#updateFile(visit, stamp, earlier, pass)) continue;
          earlier.delete(inode);
          if (this.#copies.get(inode) === undefined) recent.push(visit.path);
        }
        listing.set(visit.path, stamp);
      }
    }
    if (!pass.isFinal) for (const inode of earlier.keys()) unlinkSync(join(this.#directory, inode));
  }

  /**
   * A last pass for trees with too many files to look at in a pause. It reads only those that were
   * in use. The copy is from that instant if {@link findChange} later finds no other file changed.
   */
  updateRecent(pass: Pass): void {
    for (const [index, { root }] of this.#trees.entries()) {
      const only = this.#recent[index] ?? [];
      const unread = new Set(only);
      for (const visit of walkTree({ root, only })) {
        const stamp = stampOf(visit);
        if (!unread.has(visit.path) || !visit.stats.isFile()) continue;
        if (!this.#updateFile(visit, stamp, this.#copies, pass)) continue;
        this.#listings[index]?.set(visit.path, stamp);
        unread.delete(visit.path);
      }
      this.#recent[index] = only.filter((path) => !unread.has(path));
    }
  }

  /** A path that has changed since the last pass saw it, or undefined if none has. */
  findChange({ skipsRecent = false } = {}): string | undefined {
    for (const [index, tree] of this.#trees.entries()) {
      const listing = this.#listings[index] ?? new Map();
      const skipped = new Set(skipsRecent ? this.#recent[index] : []);
      let count = 0;
      for (const visit of walkTree(tree)) {
        if (!skipped.has(visit.path) && listing.get(visit.path) !== stampOf(visit))
          return tree.root + visit.path;
        count += 1;
      }
      if (count !== listing.size) return tree.root;
    }
    return undefined;
  }

  /** Returns false if the file is gone. */
  #updateFile(
    { at, stats: seen }: Visit,
    stamp: string,
    earlier: ReadonlyMap<string, string | undefined>,
    pass: Pass,
  ): boolean {
    const inode = inodeOf(seen);
    if (earlier.get(inode) === stamp) {
      this.#copies.set(inode, stamp);
      return true;
    }
    const copy = join(this.#directory, inode);
    if (this.#share(inode, stamp)) return true;
    using file = pin(at);
    if (!file?.stats.isFile() || inodeOf(file.stats) !== inode) return false;
    // A write to a shared file would change the earlier mirror too.
    const isOwn = earlier.has(inode) && lstatSync(copy).nlink === 1;
    // A clone holds up the file's writers, and cannot be interrupted at the end of a pause.
    const mayClone = this.#resumption.clones && !pass.isFinal && (pass.isIdle || !isOwn);
    if (!isOwn || mayClone) rmSync(copy, { force: true });
    if (!mayClone || !tryClone(file.path, copy)) {
      writeFileSync(copy, "", { mode: 0o600, flag: "a" });
      this.#copyChanges(file.path, copy, { size: Number(seen.size), ...pass });
    }
    const isSettled = Number(seen.ctimeMs) < pass.settledBeforeMs && !pass.mapped.has(seen.ino);
    const isTrusted = isSettled && typesWithTimelyStamps.has(statfsSync(file.path).type);
    this.#copies.set(inode, isTrusted ? stamp : undefined);
    return true;
  }

  /** Links the file of the earlier mirror, if nothing has written to its original since. */
  #share(inode: string, stamp: string): boolean {
    const { base } = this.#resumption;
    if (!base?.trusted.has(stamp)) return false;
    const copy = join(this.#directory, inode);
    rmSync(copy, { force: true });
    linkSync(join(base.directory, inode), copy);
    this.#copies.set(inode, stamp);
    return true;
  }

  /** Writes only the blocks that differ, which also keeps holes. */
  #copyChanges(from: string, to: string, { size, isFinal }: Pass & { readonly size: number }) {
    using files = new DisposableStack();
    const source = files.adopt(
      openSync(from, constants.O_RDONLY | constants.O_NONBLOCK),
      closeSync,
    );
    const target = files.adopt(openSync(to, "r+"), closeSync);
    ftruncateSync(target, size);
    let unsyncedBytes = 0;
    for (let position = 0; position < size; position += chunkBytes) {
      const length = Math.min(chunkBytes, size - position);
      const current = readChunk(source, this.#chunks[0].subarray(0, length), position);
      const copied = readChunk(target, this.#chunks[1].subarray(0, length), position);
      for (const { start, end } of findDifferences(current, copied)) {
        for (let at = start; at < end;)
          at += writeSync(target, current, at, end - at, position + at);
        unsyncedBytes += end - start;
      }
      if (isFinal || unsyncedBytes < maxUnsyncedBytes) continue;
      fdatasyncSync(target);
      unsyncedBytes = 0;
    }
  }
}

/** Some files refuse, such as those of btrfs without checksums. */
function tryClone(from: string, to: string): boolean {
  try {
    copyFileSync(from, to, constants.COPYFILE_FICLONE_FORCE);
    return true;
  } catch {
    return false;
  }
}

/** The part beyond the end of a file that has shrunk meanwhile is filled with zeros. */
function readChunk(fd: number, chunk: Buffer, position: number): Buffer {
  for (let filled = 0; filled < chunk.length;) {
    const count = readSync(fd, chunk, filled, chunk.length - filled, position + filled);
    if (count === 0) return chunk.fill(0, filled);
    filled += count;
  }
  return chunk;
}

/** The runs of blocks in which two buffers of one length differ. */
function* findDifferences(a: Buffer, b: Buffer) {
  if (a.equals(b)) return;
  let start = 0;
  for (let at = 0; at < a.length; at += blockBytes) {
    const end = Math.min(at + blockBytes, a.length);
    if (a.compare(b, at, end, at, end) !== 0) continue;
    if (start < at) yield { start, end: at };
    start = end;
  }
  if (start < a.length) yield { start, end: a.length };
}
