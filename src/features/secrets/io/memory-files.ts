// Keeps the decrypted secret and config files of tasks on a tmpfs.

import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { type TaskId, taskId } from "../../../lib/index.ts";
import { SecretsError } from "../errors.ts";
import type { SecretFile } from "../secret-files.ts";

/** tmpfs and ramfs; see statfs(2). */
const memoryTypes = [0x01021994, 0x858458f6];

export function isInMemory(directory: string): boolean {
  try {
    return memoryTypes.includes(statfsSync(directory).type);
  } catch {
    return false;
  }
}

/**
 * Manages the files that containers mount, in an in-memory directory that only the daemon's user
 * can enter. The directory exists only while it has files. Calls are synchronous, so they cannot
 * overlap; no disk is involved.
 */
export class MemoryFiles {
  readonly root: string;
  readonly #tasks: Set<TaskId>;

  constructor(root: string) {
    this.root = root;
    this.#tasks = new Set(this.#isPrivate() ? readdirSync(root).map(taskId) : []);
  }

  /** The tasks that have a directory. */
  get tasks(): ReadonlySet<TaskId> {
    return this.#tasks;
  }

  makeDirectory(task: TaskId): string {
    this.#makeRoot();
    this.#tasks.add(task);
    mkdirSync(join(this.root, task), { recursive: true, mode: 0o700 });
    return join(this.root, task);
  }

  /**
   * Writes the files and returns their paths by target. The paths are stable across container
   * restarts.
   */
  write(task: TaskId, container: string, files: readonly SecretFile[]): Map<string, string> {
    this.makeDirectory(task);
    const paths = new Map<string, string>();
    for (const [index, file] of files.entries()) {
      const directory = `${encodeURIComponent(container)}-${index}`;
      const path = join(this.root, task, directory, basename(file.target));
      rmSync(dirname(path), { recursive: true, force: true });
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      writeFileSync(path, file.bytes, { flag: "wx", mode: 0o600 });
      chmodSync(path, file.mode);
      setOwner(path, file);
      paths.set(file.target, path);
    }
    return paths;
  }

  /** Removes the files of all other tasks. */
  retain(isNeeded: (task: TaskId) => boolean): void {
    for (const task of this.#tasks) {
      if (isNeeded(task)) continue;
      rmSync(join(this.root, task), { recursive: true, force: true });
      if (this.#tasks.size === 1) this.#removeRoot();
      this.#tasks.delete(task);
    }
  }

  #removeRoot(): void {
    try {
      rmdirSync(this.root);
    } catch {
      // It is gone already, or is a mount point.
    }
  }

  #makeRoot(): void {
    const parent = dirname(this.root);
    if (!isInMemory(parent)) {
      const message = `Configs and secrets must be stored in memory, but ${parent} is on disk: mount a tmpfs there.`;
      throw new SecretsError("invalid", message);
    }
    mkdirSync(this.root, { recursive: true, mode: 0o700 });
    if (this.#isPrivate()) return;
    const message = `Cannot store secrets in ${this.root}, which other users can access: remove it.`;
    throw new SecretsError("invalid", message);
  }

  /** Checks owner and mode, because any user can create entries in /dev/shm. */
  #isPrivate(): boolean {
    const found = lstatSync(this.root, { throwIfNoEntry: false });
    if (!found?.isDirectory()) return false;
    return found.uid === process.geteuid?.() && (found.mode & 0o077) === 0;
  }
}

export function setOwner(
  path: string,
  { target, mode, uid, gid }: Omit<SecretFile, "bytes">,
): void {
  try {
    chownSync(path, uid, gid);
  } catch (cause) {
    // Harmless if the intended user can read the file anyway.
    const canOwnerRead = uid === 0 || uid === process.geteuid?.();
    if ((mode & 0o004) !== 0 || (canOwnerRead && gid === 0)) return;
    const message = `Cannot change the owner of ${target} to ${uid}:${gid} without root: run the daemon as root, or omit \`mode\`.`;
    throw new SecretsError("invalid", message, { cause });
  }
}
