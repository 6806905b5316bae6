/**
 * Workarounds for Podman's Docker-compatible archive API, which reports every file as owned by root
 * and drops the owner of a volume's root directory.
 */
import { chown, stat } from "node:fs/promises";
import type { Readable } from "node:stream";
import type { Abortable } from "../../../../../lib/index.ts";
import { type DockerEngine, ignoreStatus } from "../docker-engine.ts";
import { encodeRootEntry, prefixTarEntries, readTarOwner } from "./tar-entries.ts";
import type { TarEntry } from "./tar-parser.ts";

/**
 * Opens Podman's native export, which preserves owners. Returns undefined in versions without it.
 */
export async function openPodmanExport(
  engine: DockerEngine,
  volume: string,
  options: Abortable,
): Promise<Readable | undefined> {
  const path = `/volumes/${encodeURIComponent(volume)}/export`;
  const open = (abortSignal: AbortSignal) =>
    engine.dialLibpod(path, { isStream: true, abortSignal });
  return await engine
    .stream(`Cannot read volume ${volume}`, open, options)
    .catch(ignoreStatus(404));
}

/** Converts an export to Docker's layout: `./`, `./a`, `./a/b`. */
export async function* toDockerLayout(
  archive: AsyncIterable<Uint8Array>,
  mountpoint: string,
): AsyncGenerator<Uint8Array> {
  const root = await statRoot(mountpoint);
  if (root !== undefined) yield encodeRootEntry(root);
  yield* prefixTarEntries(".", archive);
}

export async function restoreRootOwner(mountpoint: string, root: TarEntry): Promise<void> {
  const { uid, gid } = readTarOwner(root);
  if (await statRoot(mountpoint)) await chown(mountpoint, uid, gid);
}

/** Undefined unless the daemon is root and sees the directory. A rootless engine maps owners. */
export async function statRoot(mountpoint: string) {
  if (process.getuid?.() !== 0) return undefined;
  const [root, parent] = await Promise.all(
    [mountpoint, `${mountpoint}/..`].map((path) => stat(path).catch(() => undefined)),
  );
  return parent?.uid === 0 ? root : undefined;
}
