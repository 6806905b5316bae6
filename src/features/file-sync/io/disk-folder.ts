import { type Stats, watch } from "node:fs";
import { access, constants, lstat, readdir, readlink, stat } from "node:fs/promises";
import {
  type FileOwner,
  toContainerOwner,
  toHostOwner,
} from "../../../agent/runtime/user-remap.ts";
import { codeOf } from "../../../lib/index.ts";
import { openFile, readChunks } from "../../../lib/io/open-file.ts";
import { maxSyncBytes } from "../listing.ts";
import type { FoundEntry } from "../merge.ts";
import { parentOf } from "../paths.ts";
import type { InspectOptions, VolumeFolder } from "../volume-folder.ts";
import { digestStream } from "./digest.ts";
import { applyDiskSteps } from "./disk-steps.ts";
import { descriptorPath, noFollowFlags, SafePathResolver } from "./safe-path-resolver.ts";

const readBufferBytes = 256 * 1024;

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
    inspect: (paths, options) => inspect(mountpoint, paths, { ...options, remappedRoot }),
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
  {
    remappedRoot,
    earlier,
    signal,
  }: InspectOptions & { readonly remappedRoot: FileOwner | undefined },
) {
  await using resolver = new SafePathResolver(root);
  const found = new Map<string, FoundEntry>();
  const buffer = Buffer.allocUnsafe(readBufferBytes);
  for (const path of paths.toSorted()) {
    signal.throwIfAborted();
    if (path !== "" && !found.get(parentOf(path))?.children) continue;
    try {
      const entry = await inspectPath(await resolver.resolve(path), earlier?.get(path), buffer);
      found.set(path, toContainerOwner(entry, remappedRoot));
    } catch (error) {
      if (codeOf(error) !== "ENOENT" && codeOf(error) !== "ENOTDIR") throw error;
    }
  }
  return found;
}

async function inspectPath(
  name: string,
  earlier: FoundEntry | undefined,
  buffer: Buffer,
): Promise<FoundEntry> {
  const stats = await lstat(name);
  const found = { content: "", mode: stats.mode & 0o7777, uid: stats.uid, gid: stats.gid };
  if (stats.isSymbolicLink()) return { ...found, kind: "link", content: await readlink(name) };
  if (!stats.isFile() && !stats.isDirectory()) return { ...found, kind: "other" };
  const version = versionOf(stats);
  if (version !== undefined && version === earlier?.version)
    return { ...found, kind: "file", content: earlier.content, version };
  await using handle = await openFile(name, noFollowFlags);
  if (stats.isDirectory()) {
    return {
      ...found,
      kind: "directory",
      children: (await readdir(descriptorPath(handle))).length,
    };
  }
  // A file above the size limit cannot match a synced one, so the rest need not be hashed.
  const chunks = readChunks(handle, buffer, Math.min(stats.size, maxSyncBytes) + 1);
  return { ...found, kind: "file", content: await digestStream(chunks), version };
}

/**
 * Uses the change time, which no program can set. A recent one proves nothing, since the next write
 * may fall into the same tick of the file system's clock.
 */
function versionOf(stats: Stats): string | undefined {
  const tickMs = stats.ctimeMs % 1_000 === 0 ? 2_000 : 50;
  if (!stats.isFile() || Date.now() - stats.ctimeMs < tickMs) return undefined;
  return [stats.ino, stats.size, stats.ctimeMs].join();
}

async function watchAll(root: string, paths: readonly string[], listener: () => void) {
  await using resolver = new SafePathResolver(root);
  using watchers = new DisposableStack();
  try {
    for (const path of paths) {
      await using handle = await openFile(await resolver.resolve(path), noFollowFlags);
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
