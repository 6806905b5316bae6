// Finds out what a host lacks for pools.

import { mkdir, mkdtemp, readFile, rmdir } from "node:fs/promises";
import { join } from "node:path";
import type { VolumeStore } from "../../../../agent/runtime/volume-store.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { findProgram } from "../../../../lib/io/find-program.ts";
import { findMountAt } from "./backing.ts";
import { exists } from "./subvolumes.ts";
import { run } from "./tools.ts";

export type Engine = Pick<VolumeStore, "hasPath">;

const programsByPackage = {
  "btrfs-progs": ["btrfs", "mkfs.btrfs"],
  "util-linux": ["setpriv", "fallocate", "losetup", "mount"],
  findutils: ["find"],
};

const unconfine =
  "Run the daemon on the engine's host, outside a container, and without systemd sandboxing such as PrivateTmp or ProtectSystem.";

/** Runs no program on a host that has everything. */
export async function findMissingSupport(
  needsLoop: boolean,
  options: Abortable,
): Promise<string | undefined> {
  if (process.platform !== "linux" || process.getuid?.() !== 0)
    return "Only root on Linux can mount a pool. Run the daemon as root.";
  for (const [name, programs] of Object.entries(programsByPackage)) {
    for (const program of programs) {
      if (findProgram(program) === undefined)
        return `The program ${program} is missing. Install the package ${name} on the host, and run the daemon there.`;
    }
  }
  const hasBtrfs = async () => /\tbtrfs$/m.test(await readFile("/proc/filesystems", "utf8"));
  if (!(await loadModule("btrfs", hasBtrfs, options)))
    return "The kernel has no btrfs support. Install its btrfs module, or boot a kernel that has one.";
  if (needsLoop && !(await loadModule("loop", () => exists("/dev/loop-control"), options)))
    return "The daemon has no loop devices (/dev/loop-control). Run it outside a container, or give it a btrfs file system with --pool-dir.";
  return undefined;
}

/** Mounts something in `directory`, and asks the engine for it. Throws if that does not respond. */
export async function findMountProblem(
  directory: string,
  engine: Engine | undefined,
  options: Abortable,
): Promise<string | undefined> {
  const path = join(directory, ".probe");
  await using cleanup = new AsyncDisposableStack();
  await mkdir(path, { recursive: true });
  cleanup.defer(() => rmdir(path));
  try {
    if (!(await findMountAt(path))) await run(["mount", "-t", "tmpfs", "skein", path]);
  } catch (error) {
    return `The daemon cannot mount file systems: ${messageOf(error)} ${unconfine}`;
  }
  cleanup.defer(async () => void (await run(["umount", "--lazy", path])));
  if (engine === undefined || (await engine.hasPath(await mkdtemp(`${path}/`), options)))
    return undefined;
  return `The container engine does not see what the daemon mounts in ${directory}. ${unconfine}`;
}

async function loadModule(
  name: string,
  isLoaded: () => Promise<boolean>,
  options: Abortable,
): Promise<boolean> {
  if (await isLoaded()) return true;
  await run(["modprobe", name], options).catch(() => options.signal.throwIfAborted());
  return await isLoaded();
}
