// Chooses where in memory the files of a task are kept.

import { accessSync, constants } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { join } from "node:path";
import type { ContainerRuntime } from "../../../agent/runtime/index.ts";
import type { Abortable, TaskId } from "../../../lib/index.ts";
import { isInMemory, MemoryFiles } from "./memory-files.ts";

export type MemoryLocations = {
  /** Under /run, which no other program cleans. */
  readonly own: string;
  /** In /dev/shm, where logind deletes a user's files when that user logs out. */
  readonly shared: string;
  /** Returns whether `own` can be used. It is called again only if it throws. */
  readonly prepareOwn: () => Promise<boolean>;
};

/**
 * Prefers the daemon's own directory. The shared one is for a daemon without root or in a container,
 * and for running tasks whose files are already there.
 */
export class TaskMemory {
  readonly own: MemoryFiles;
  readonly shared: MemoryFiles;
  readonly #prepareOwn: () => Promise<boolean>;
  #canUseOwn: Promise<boolean> | undefined;

  constructor({ own, shared, prepareOwn }: MemoryLocations) {
    this.own = new MemoryFiles(own);
    this.shared = new MemoryFiles(shared);
    this.#prepareOwn = prepareOwn;
  }

  get tasks(): ReadonlySet<TaskId> {
    return this.own.tasks.union(this.shared.tasks);
  }

  /** A task's files never move, because its containers have mounted them. */
  async select(task: TaskId): Promise<MemoryFiles> {
    if (this.shared.tasks.has(task)) return this.shared;
    if (this.own.tasks.has(task)) return this.own;
    this.#canUseOwn ??= this.#prepareOwn().catch((error: unknown) => {
      this.#canUseOwn = undefined;
      throw error;
    });
    return (await this.#canUseOwn) ? this.own : this.shared;
  }

  /** Removes the files of all other tasks. */
  retain(isNeeded: (task: TaskId) => boolean): void {
    this.own.retain(isNeeded);
    this.shared.retain(isNeeded);
  }
}

export function canUseRunDirectory(): boolean {
  try {
    accessSync("/run", constants.W_OK);
  } catch {
    // The daemon is not root, or its unit makes /run read-only.
    return false;
  }
  return isInMemory("/run");
}

/** Whether tasks see what the daemon writes there. It may be in another mount namespace. */
export async function isVisibleToTasks(
  directory: string,
  { volumes }: Pick<ContainerRuntime, "volumes">,
  options: Abortable,
): Promise<boolean> {
  if (volumes === undefined) return true;
  await using marker = await mkdtempDisposable(join(directory, "skein-probe-"));
  return await volumes.hasPath(marker.path, options);
}
