// Keeps copies of files that are being written, and updates them in passes.

import {
  type BigIntStats,
  closeSync,
  constants,
  fdatasyncSync,
  ftruncateSync,
  openSync,
  readSync,
  statfsSync,
  unlinkSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { type Entry, pin, type Tree, walkTree } from "./walk-tree.ts";

export type Pass = {
  /** The inode numbers of the files that a process had mapped just before the pass. */
  readonly mapped: ReadonlySet<bigint>;
  /** A file that has changed since then may change again without getting other timestamps. */
  readonly settledBeforeMs: number;
  /** Does nothing that can wait. */
  readonly isFinal: boolean;
};

/** `copy` is the path of a regular file's content. Hard links share it. */
export type MirroredEntry = Entry & { readonly copy?: string };

type Copy = {
  readonly path: string;
  /** Set if every later write is certain to change it. */
  stamp?: string | undefined;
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
  /** By inode, so that a renamed file is not copied again. */
  #copies = new Map<string, Copy>();
  #entries: readonly (readonly MirroredEntry[])[] = [];
  readonly #chunks = [Buffer.alloc(chunkBytes), Buffer.alloc(chunkBytes)] as const;

  constructor(directory: string, trees: readonly Tree[]) {
    this.#directory = directory;
    this.#trees = trees;
  }

  /** What the last pass has found in each tree. */
  get entries(): readonly (readonly MirroredEntry[])[] {
    return this.#entries;
  }

  /** The disk space that the files take. */
  measure(): number {
    const visits = this.#trees.values().flatMap(walkTree);
    return visits.reduce((bytes, { stats }) => bytes + Number(stats.blocks) * 512, 0);
  }

  update(pass: Pass): void {
    const earlier = this.#copies;
    this.#copies = new Map();
    this.#entries = this.#trees.map((tree) => {
      const entries: MirroredEntry[] = [];
      for (const { at, ...entry } of walkTree(tree)) {
        const file = entry.stats.isFile() ? this.#updateFile(at, entry.stats, earlier, pass) : {};
        if (file !== undefined) entries.push({ ...entry, ...file });
      }
      return entries;
    });
    for (const [inode, { path }] of earlier)
      if (!pass.isFinal && !this.#copies.has(inode)) unlinkSync(path);
  }

  /** A path that has changed since the last pass saw it, or undefined if none has. */
  findChange(): string | undefined {
    for (const [index, tree] of this.#trees.entries()) {
      const known = new Map(this.#entries[index]?.map(({ path, stats }) => [path, stampOf(stats)]));
      for (const { path, stats } of walkTree(tree)) {
        if (known.get(path) !== stampOf(stats)) return tree.root + path;
        known.delete(path);
      }
      const [deleted] = known.keys();
      if (deleted !== undefined) return tree.root + deleted;
    }
    return undefined;
  }

  /** Returns undefined if the file is gone. */
  #updateFile(at: Buffer, seen: BigIntStats, earlier: ReadonlyMap<string, Copy>, pass: Pass) {
    const inode = inodeOf(seen);
    const linked = this.#copies.get(inode);
    if (linked) return { copy: linked.path };
    const copy = earlier.get(inode) ?? { path: join(this.#directory, inode) };
    if (copy.stamp !== stampOf(seen)) {
      using file = pin(at);
      if (!file?.stats.isFile() || inodeOf(file.stats) !== inode) return undefined;
      if (!earlier.has(inode)) writeFileSync(copy.path, "", { mode: 0o600 });
      this.#copyChanges(file.path, copy.path, { size: Number(seen.size), ...pass });
      const isSettled = Number(seen.ctimeMs) < pass.settledBeforeMs && !pass.mapped.has(seen.ino);
      const isTrusted = isSettled && typesWithTimelyStamps.has(statfsSync(file.path).type);
      copy.stamp = isTrusted ? stampOf(seen) : undefined;
    }
    this.#copies.set(inode, copy);
    return { copy: copy.path };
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

function inodeOf({ dev, ino }: BigIntStats): string {
  return `${dev}-${ino}`;
}

function stampOf({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return `${ino} ${size} ${mtimeNs} ${ctimeNs}`;
}
