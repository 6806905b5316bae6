// The directories that end with a pod: its scratch space, and the mount points of its subpaths.

import { createHash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { chmod, chown, mkdir, realpath, rmdir, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { isPathWithin, readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import type { FileOwner } from "../../../../agent/runtime/user-remap.ts";
import { type Abortable, type TaskId, taskId } from "../../../../lib/index.ts";
import { runCommand } from "../../../../lib/io/run-command.ts";
import type { MountSpec } from "../../../../model/spec/index.ts";
import { podScratchPath } from "../../../../node/paths.ts";
import { openSubpath, pathOfHandle } from "./untrusted-tree.ts";

/** Ids are the host's. `root` is who containers see as root, and `gid` is the pod's `fsGroup`. */
export type TaskAccess = Abortable & {
  readonly task: TaskId;
  readonly root: FileOwner;
  readonly gid: number | undefined;
};

/** Calls for one task must not overlap. */
export class TaskDirectories {
  readonly #scratch: string;
  /** Outside the data directory, whose deletion must not reach into a volume. */
  readonly #mounts: string;

  constructor(dataDirectory: string) {
    this.#scratch = resolve(podScratchPath(dataDirectory));
    this.#mounts = join("/run/skein-mounts", digest(this.#scratch));
  }

  list(): TaskId[] {
    const names = [this.#scratch, this.#mounts].flatMap((path) =>
      existsSync(path) ? readdirSync(path) : [],
    );
    return [...new Set(names)].map(taskId);
  }

  /** Runs a step until it has succeeded once for the task, whether or not the daemon restarts. */
  async once(task: TaskId, key: string, step: () => Promise<void>): Promise<void> {
    const marker = join(await this.#onDisk(task), `${digest(key)}.done`);
    if (existsSync(marker)) return;
    await step();
    await writeFile(marker, "");
  }

  /** Returns the path of a scratch directory. Every user may write to a new one. */
  async scratch(
    { source = "", isInMemory, sizeBytes }: MountSpec,
    access: TaskAccess,
  ): Promise<string> {
    const { task, root, gid = root.gid } = access;
    const mode = access.gid === undefined ? 0o777 : 0o2777;
    const path = join(
      isInMemory ? await this.#inMemory(access) : await this.#onDisk(task),
      digest(source),
    );
    if (isInMemory) {
      const size = sizeBytes === undefined ? "" : `,size=${sizeBytes}`;
      await mountMemory(
        path,
        `mode=${(mode | 0o1000).toString(8)},uid=${root.uid},gid=${gid}${size}`,
        access,
      );
    } else {
      await this.once(task, path, async () => {
        await mkdir(path, { recursive: true });
        await chown(path, root.uid, gid);
        await chmod(path, mode);
      });
    }
    return path;
  }

  /**
   * Binds a subpath to a path that no container can change, and returns that. Given the original,
   * the engine would follow a symlink that was put there after the check.
   */
  async bind(volume: string, subpath: string, access: TaskAccess): Promise<string> {
    const path = join(await this.#inMemory(access), digest(`${volume}\0${subpath}`));
    if (await isMounted(path)) return path;
    await using source = await openSubpath(volume, subpath);
    await unmountAll(path, access);
    if ((await source.stat()).isDirectory()) await mkdir(path, { recursive: true });
    else await writeFile(path, "", { flag: "a" });
    await runCommand(["mount", "--no-canonicalize", "--bind", pathOfHandle(source), path], access);
    return path;
  }

  /** The task's containers must have exited. */
  async remove(task: TaskId, options: Abortable): Promise<void> {
    const [mounts, scratch] = [join(this.#mounts, task), join(this.#scratch, task)];
    if (existsSync(mounts)) {
      await unmountAll(mounts, options);
      await rmdir(mounts);
    }
    if (!existsSync(scratch)) return;
    // A container with bidirectional propagation may have left mounts behind.
    await unmountAll(await realpath(scratch), options);
    await runCommand(["rm", "-rf", "--one-file-system", scratch], options);
  }

  /** For a node that leaves, after its containers were removed. */
  async removeAll(options: Abortable): Promise<void> {
    for (const task of this.list()) await this.remove(task, options);
    // Another daemon on this host may still use the parent.
    for (const path of [this.#mounts, dirname(this.#mounts)])
      await rmdir(path).catch(() => undefined);
  }

  async #onDisk(task: TaskId): Promise<string> {
    const path = join(this.#scratch, task);
    await mkdir(path, { recursive: true, mode: 0o700 });
    return path;
  }

  /**
   * Mount points are on a tmpfs of their own. An engine that does not see the daemon's mounts then
   * finds nothing, instead of an empty directory in place of the data.
   */
  async #inMemory(access: TaskAccess): Promise<string> {
    // A restarted daemon looks for mounts only if it finds scratch space.
    await this.#onDisk(access.task);
    const path = join(this.#mounts, access.task);
    await mountMemory(path, `mode=700,uid=${access.root.uid}`, access);
    return path;
  }
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 24);
}

async function isMounted(path: string): Promise<boolean> {
  return (await readMounts()).some(({ at, root }) => at === path && !root.endsWith("//deleted"));
}

async function mountMemory(path: string, settings: string, options: Abortable): Promise<void> {
  if (await isMounted(path)) return;
  await mkdir(path, { recursive: true, mode: 0o711 });
  await runCommand(["mount", "-t", "tmpfs", "-o", settings, "skein", path], options);
}

async function unmountAll(directory: string, options: Abortable): Promise<void> {
  for (;;) {
    const [outermost] = (await readMounts())
      .map(({ at }) => at)
      .filter((at) => isPathWithin(at, directory))
      .sort();
    if (outermost === undefined) return;
    // Otherwise the removal of submounts would propagate to the directories that were bound.
    await runCommand(["mount", "--no-canonicalize", "--make-rprivate", outermost], options);
    await runCommand(["umount", "--no-canonicalize", "--lazy", outermost], options);
  }
}
