import { watch } from "node:fs";
import { access, constants, lstat, open, readdir, readlink, stat } from "node:fs/promises";
import {
  type FileOwner,
  toContainerOwner,
  toHostOwner,
} from "../../../agent/runtime/user-remap.ts";
import { type Abortable, codeOf } from "../../../lib/index.ts";
import { maxSyncBytes } from "../listing.ts";
import type { FoundEntry } from "../merge.ts";
import { parentOf } from "../paths.ts";
import type { VolumeFolder } from "../volume-folder.ts";
import { digestStream } from "./digest.ts";
import { applyDiskSteps } from "./disk-steps.ts";
import { descriptorPath, noFollowFlags, SafePathResolver } from "./safe-path-resolver.ts";

/**
 * Opens a volume through its directory. Returns undefined if this process cannot see or write it.
 * Owners are read and written as containers see them, like those in the engine's archives.
 */
export async function openDiskFolder(
  mountpoint: string,
  remappedRoot?: FileOwner,
): Promise<VolumeFolder | undefined> {
  const stats = await access(mountpoint, constants.W_OK)
    .then(() => stat(mountpoint, { bigint: true }))
    .catch(() => undefined);
  if (stats === undefined) return undefined;
  return {
    identity: `${stats.ino}-${stats.birthtimeNs}`,
    mountpoint,
    inspect: (paths, { signal }) => inspect(mountpoint, paths, { remappedRoot, signal }),
    unsupported: () => [],
    apply: (steps, options) =>
      applyDiskSteps(
        mountpoint,
        steps.map((step) => ({ ...step, entry: toHostOwner(step.entry, remappedRoot) })),
        options,
      ),
    watch: (paths, listener) => watchAll(mountpoint, paths, listener),
  };
}

async function inspect(
  root: string,
  paths: readonly string[],
  { remappedRoot, signal }: Abortable & { readonly remappedRoot: FileOwner | undefined },
) {
  await using resolver = new SafePathResolver(root);
  const found = new Map<string, FoundEntry>();
  for (const path of paths.toSorted()) {
    signal.throwIfAborted();
    if (path !== "" && !found.get(parentOf(path))?.children) continue;
    try {
      const entry = await inspectPath(await resolver.resolve(path));
      found.set(path, toContainerOwner(entry, remappedRoot));
    } catch (error) {
      if (codeOf(error) !== "ENOENT" && codeOf(error) !== "ENOTDIR") throw error;
    }
  }
  return found;
}

async function inspectPath(name: string): Promise<FoundEntry> {
  const stats = await lstat(name);
  const found = { content: "", mode: stats.mode & 0o7777, uid: stats.uid, gid: stats.gid };
  if (stats.isSymbolicLink()) return { ...found, kind: "link", content: await readlink(name) };
  if (!stats.isFile() && !stats.isDirectory()) return { ...found, kind: "other" };
  await using handle = await open(name, noFollowFlags);
  if (stats.isDirectory()) {
    return {
      ...found,
      kind: "directory",
      children: (await readdir(descriptorPath(handle))).length,
    };
  }
  // A file above the size limit cannot match a synced one, so the rest need not be hashed.
  const chunks = handle.createReadStream({ end: Math.min(stats.size, maxSyncBytes) });
  return { ...found, kind: "file", content: await digestStream(chunks) };
}

async function watchAll(root: string, paths: readonly string[], listener: () => void) {
  await using resolver = new SafePathResolver(root);
  using watchers = new DisposableStack();
  try {
    for (const path of paths) {
      await using handle = await open(await resolver.resolve(path), noFollowFlags);
      const watcher = watch(descriptorPath(handle), { persistent: false }, listener).on(
        "error",
        listener,
      );
      watchers.defer(() => watcher.close());
    }
    return watchers.move();
  } catch {
    return undefined; // A path is gone, or the kernel's watch limit is reached.
  }
}
