// A pool in a subvolume of the operator's btrfs file system. It reserves no space and has no limit.

import { rename, stat, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import { initialPoolBytes } from "../../../../model/state/replication/replication-report.ts";
import type { PoolUsage } from "../../pool.ts";
import { type Backing, findMountAt, mountOptions, requireFreeBytes } from "./backing.ts";
import { deleteTree, exists } from "./subvolumes.ts";
import { measureDirectory, run } from "./tools.ts";

/** The name of a pool while it is being deleted. */
export const deletedSubvolume = ".deleted";

export class SubvolumeBacking implements Backing {
  readonly path: string;
  readonly isShared = true;
  readonly #mountPoint: string;
  #requestedBytes = 0;
  #measured: { readonly usedBytes: number; readonly freeBytes: number } | undefined;

  constructor(mountPoint: string, path: string) {
    this.path = path;
    this.#mountPoint = mountPoint;
  }

  async create(sizeBytes: number): Promise<void> {
    createDirectorySync(dirname(this.path));
    await this.grow(sizeBytes);
    await run(["btrfs", "subvolume", "create", this.path]);
  }

  /** A mount of its own has our options, and `btrfs receive` looks for bases only inside it. */
  async mount(): Promise<void> {
    if (!(await findMountAt(this.#mountPoint)))
      await run(["mount", "--bind", this.path, this.#mountPoint]);
    await run(["mount", "-o", `remount,bind,${mountOptions}`, this.#mountPoint]);
  }

  async isIntact(): Promise<boolean> {
    if (!(await exists(this.path))) return false;
    return (await stat(this.path)).dev === (await stat(this.#mountPoint)).dev;
  }

  /**
   * Other nodes size their copies by this, so it counts only the pool's own files. The size is that
   * of an image for them, as far as the file system has space left.
   */
  async usage(data: string | undefined, options: Abortable): Promise<PoolUsage> {
    const { bavail, bsize } = await statfs(this.#mountPoint);
    const freeBytes = bavail * bsize;
    const last = this.#measured;
    // Measuring reads all directories, so it waits for a notable change of the free space.
    const isStale =
      last === undefined ||
      Math.abs(freeBytes - last.freeBytes) > initialPoolBytes(last.usedBytes) / 32;
    if (isStale && data !== undefined) {
      // A snapshot may be deleted meanwhile.
      const usedBytes = await measureDirectory(data, options).catch(() => undefined);
      if (usedBytes !== undefined) this.#measured = { usedBytes, freeBytes };
    }
    const usedBytes = this.#measured?.usedBytes ?? 0;
    const nominalBytes = Math.max(this.#requestedBytes, initialPoolBytes(usedBytes));
    return { usedBytes, sizeBytes: Math.min(nominalBytes, usedBytes + freeBytes) };
  }

  async grow(sizeBytes: number): Promise<void> {
    await requireFreeBytes(dirname(this.path), sizeBytes - (this.#measured?.usedBytes ?? 0));
    this.#requestedBytes = Math.max(this.#requestedBytes, sizeBytes);
  }

  async delete(): Promise<void> {
    if (!(await exists(this.path))) return;
    const deleted = join(dirname(this.path), deletedSubvolume);
    if (await exists(deleted)) await deleteTree(deleted);
    await rename(this.path, deleted);
    await deleteTree(deleted);
    await run(["sync", "--file-system", dirname(this.path)]);
  }
}
