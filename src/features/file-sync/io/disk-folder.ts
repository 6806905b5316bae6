import { watch } from "node:fs";
import { access, constants, lstat, open, readdir, readlink, stat } from "node:fs/promises";
import { codeOf } from "../../../lib/index.ts";
import type { Folder } from "../folder.ts";
import { maxDeliveryBytes } from "../listing.ts";
import type { Found } from "../merge.ts";
import { parentOf } from "../paths.ts";
import { Descent, pathOf, withoutFollowing } from "./descent.ts";
import { digestOfStream } from "./digest.ts";
import { takeSteps } from "./disk-steps.ts";

/**
 * Opens a volume through its directory. Returns undefined if this process cannot see or write it.
 */
export async function openDiskFolder(mountpoint: string): Promise<Folder | undefined> {
  const stats = await access(mountpoint, constants.W_OK)
    .then(() => stat(mountpoint, { bigint: true }))
    .catch(() => undefined);
  if (stats === undefined) return undefined;
  return {
    identity: `${stats.ino}-${stats.birthtimeNs}`,
    mountpoint,
    look: (paths, { signal }) => look(mountpoint, paths, signal),
    impossible: () => [],
    change: (steps, options) => takeSteps(mountpoint, steps, options),
    watch: (paths, listener) => watchAll(mountpoint, paths, listener),
  };
}

async function look(root: string, paths: readonly string[], signal: AbortSignal) {
  await using descent = new Descent(root);
  const found = new Map<string, Found>();
  for (const path of paths.toSorted()) {
    signal.throwIfAborted();
    if (path !== "" && !found.get(parentOf(path))?.children) continue;
    try {
      found.set(path, await lookAt(await descent.to(path)));
    } catch (error) {
      if (codeOf(error) !== "ENOENT" && codeOf(error) !== "ENOTDIR") throw error;
    }
  }
  return found;
}

async function lookAt(name: string): Promise<Found> {
  const stats = await lstat(name);
  const found = { content: "", mode: stats.mode & 0o7777, uid: stats.uid, gid: stats.gid };
  if (stats.isSymbolicLink()) return { ...found, kind: "link", content: await readlink(name) };
  if (!stats.isFile() && !stats.isDirectory()) return { ...found, kind: "other" };
  await using handle = await open(name, withoutFollowing);
  if (stats.isDirectory()) {
    return { ...found, kind: "directory", children: (await readdir(pathOf(handle))).length };
  }
  // A file above the size limit cannot match a synced one, so the rest need not be hashed.
  const chunks = handle.createReadStream({ end: Math.min(stats.size, maxDeliveryBytes) });
  return { ...found, kind: "file", content: await digestOfStream(chunks) };
}

async function watchAll(root: string, paths: readonly string[], listener: () => void) {
  await using descent = new Descent(root);
  using watchers = new DisposableStack();
  try {
    for (const path of paths) {
      await using handle = await open(await descent.to(path), withoutFollowing);
      const watcher = watch(pathOf(handle), { persistent: false }, listener).on("error", listener);
      watchers.defer(() => watcher.close());
    }
    return watchers.move();
  } catch {
    return undefined; // A path is gone, or the kernel's watch limit is reached.
  }
}
