import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { type TaskId, taskId } from "../../../lib/index.ts";
import { SecretsError } from "../errors.ts";
import type { ValueFile } from "../value-files.ts";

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
 * The files that containers mount, in a directory in memory that only the daemon's user enters. It
 * is there while it holds any. Calls are synchronous: none waits for a disk, and none overlap.
 */
export class MemoryFiles {
  readonly #root: string;
  readonly #tasks: Set<TaskId>;

  constructor(root: string) {
    this.#root = root;
    this.#tasks = new Set(this.#isOwn() ? readdirSync(root).map(taskId) : []);
  }

  /** Gives the paths by target: always the same, for a container that is started again. */
  write(task: TaskId, container: string, files: readonly ValueFile[]): Map<string, string> {
    this.#makeRoot();
    this.#tasks.add(task);
    const paths = new Map<string, string>();
    for (const [place, file] of files.entries()) {
      const own = `${encodeURIComponent(container)}-${place}`;
      const path = join(this.#root, task, own, basename(file.target));
      rmSync(dirname(path), { recursive: true, force: true });
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      writeFileSync(path, file.bytes, { flag: "wx", mode: 0o600 });
      chmodSync(path, file.mode);
      giveToOwner(path, file);
      paths.set(file.target, path);
    }
    return paths;
  }

  /** Removes those of all other tasks. */
  keep(isWanted: (task: TaskId) => boolean): void {
    for (const task of this.#tasks) {
      if (isWanted(task)) continue;
      const path = this.#tasks.size === 1 ? this.#root : join(this.#root, task);
      rmSync(path, { recursive: true, force: true });
      this.#tasks.delete(task);
    }
  }

  #makeRoot(): void {
    const parent = dirname(this.#root);
    if (!isInMemory(parent)) {
      const what = `Configs and secrets are kept in memory, and ${parent} is not: mount a tmpfs there.`;
      throw new SecretsError("invalid", what);
    }
    mkdirSync(this.#root, { recursive: true, mode: 0o700 });
    if (this.#isOwn()) return;
    const what = `${this.#root} is open to others, so no secret is put there: remove it.`;
    throw new SecretsError("invalid", what);
  }

  /** Everybody may make something in /dev/shm. */
  #isOwn(): boolean {
    const found = lstatSync(this.#root, { throwIfNoEntry: false });
    if (!found?.isDirectory()) return false;
    return found.uid === process.geteuid?.() && (found.mode & 0o077) === 0;
  }
}

function giveToOwner(path: string, { target, mode, uid, gid }: ValueFile): void {
  try {
    chownSync(path, uid, gid);
  } catch (cause) {
    // Whoever is meant reads it all the same.
    const isOwnerServed = uid === 0 || uid === process.geteuid?.();
    if ((mode & 0o004) !== 0 || (isOwnerServed && gid === 0)) return;
    const what = `Only a daemon that is root can give ${target} to ${uid}:${gid}: run it as root, or leave \`mode\` out.`;
    throw new SecretsError("invalid", what, { cause });
  }
}
