// A link changes a file's ctime, so restic has to ignore those, or it reads every file again. This
// log tells the ctimes that links have caused from those of a write that shows in nothing else.

import type { BigIntStats } from "node:fs";
import { crc32 } from "node:zlib";

/** What one backup leaves for the next, as sorted hashes. */
export type LinkHistory = {
  /** What restic still compares: each file's path, inode, size and mtime. */
  readonly identities: Uint32Array;
  /** The inode and ctime of each file that has no unnoticed change. */
  readonly ctimes: Uint32Array;
};

/** A file with several names, as this log has last changed it. */
type SharedFile = {
  readonly ctimeNs: bigint;
  readonly isTouched: boolean;
  readonly isKnown?: boolean;
};

export class CtimeLog {
  readonly #history: LinkHistory | undefined;
  readonly #identities: number[] = [];
  readonly #shared = new Map<bigint, SharedFile>();
  #ctimes: number[] = [];
  /** The ctimes that the links have caused, once their removal has begun. */
  #linked: Uint32Array | undefined;
  #hasHiddenChange = false;

  /** `history` is of the backup that restic will compare this one with. */
  constructor(history: LinkHistory | undefined) {
    this.#history = history;
  }

  /** Whether restic could miss a change if it ignored the ctimes. */
  get needsCtime(): boolean {
    return this.#history === undefined || this.#hasHiddenChange;
  }

  noteLink(path: string, before: BigIntStats, after: BigIntStats): void {
    const identity = hashIdentity(path, before);
    this.#identities.push(identity);
    this.#ctimes.push(hashCtime(after));
    if (this.#history === undefined) return;
    const { identities, ctimes } = this.#history;
    const shared = this.#shared.get(before.ino);
    const isTouched = shared ? hasChanged(shared, before) : !includes(ctimes, hashCtime(before));
    const isKnown = shared?.isKnown || includes(identities, identity);
    this.#hasHiddenChange ||= isTouched && isKnown;
    if (before.nlink > 1n)
      this.#shared.set(before.ino, { ctimeNs: after.ctimeNs, isTouched, isKnown });
  }

  /** No link is made after the first removal. */
  noteRemoval(path: string, before: BigIntStats, after: BigIntStats): void {
    if (this.#linked === undefined) {
      this.#linked = sort(this.#ctimes);
      this.#ctimes = [];
      this.#shared.clear();
    }
    this.#identities.push(hashIdentity(path, before));
    const shared = this.#shared.get(before.ino);
    // restic notices a write that has left its time in the mtime.
    const isTouched =
      before.ctimeNs !== before.mtimeNs &&
      (shared ? hasChanged(shared, before) : !includes(this.#linked, hashCtime(before)));
    if (!isTouched) this.#ctimes.push(hashCtime(after));
    if (after.nlink > 1n) this.#shared.set(before.ino, { ctimeNs: after.ctimeNs, isTouched });
  }

  toHistory(): LinkHistory {
    return { identities: sort(this.#identities), ctimes: sort(this.#ctimes) };
  }
}

function hasChanged({ isTouched, ctimeNs }: SharedFile, now: BigIntStats): boolean {
  return isTouched || ctimeNs !== now.ctimeNs;
}

function hashIdentity(path: string, { ino, size, mtimeNs }: BigIntStats): number {
  return crc32(`${path} ${ino} ${size} ${mtimeNs}`);
}

function hashCtime({ ino, ctimeNs }: BigIntStats): number {
  return crc32(`${ino} ${ctimeNs}`);
}

function sort(hashes: readonly number[]): Uint32Array {
  return Uint32Array.from(hashes).sort();
}

function includes(sorted: Uint32Array, value: number): boolean {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] ?? 0) < value) low = middle + 1;
    else high = middle;
  }
  return sorted[low] === value;
}
