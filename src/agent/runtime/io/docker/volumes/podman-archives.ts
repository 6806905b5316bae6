/**
 * Workarounds for Podman's Docker-compatible archive API, which reports every file as owned by root
 * and drops the owner of a volume's root directory.
 */
import { chown, stat } from "node:fs/promises";
import type { Readable } from "node:stream";
import type { Abortable } from "../../../../../lib/index.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { encodeRootEntry, prefixTarEntries, readTarOwner, type TarEntry } from "./tar-entries.ts";

export async function isPodman(engine: DockerEngine, options: Abortable): Promise<boolean> {
  const { Components } = await engine.call(
    "Cannot get the engine's version",
    () => engine.docker.version(),
    options,
  );
  return Components?.some(({ Name }) => Name.startsWith("Podman")) ?? false;
}

/**
 * Opens Podman's native export, which preserves owners. Returns undefined in versions without it.
 */
export async function openPodmanExport(
  engine: DockerEngine,
  volume: string,
  options: Abortable,
): Promise<Readable | undefined> {
  const request = {
    path: `/v5.0.0/libpod/volumes/${encodeURIComponent(volume)}/export`,
    method: "GET",
    isStream: true,
    statusCodes: { 200: true },
  };
  const open = (abortSignal: AbortSignal) =>
    new Promise((resolve, reject) => {
      engine.docker.modem.dial({ ...request, abortSignal }, (error, result) =>
        error ? reject(error) : resolve(result),
      );
    });
  try {
    return await engine.stream(`Cannot read volume ${volume}`, open, options);
  } catch (error) {
    if (engineStatusOf(error) === 404) return undefined;
    throw error;
  }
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
async function statRoot(mountpoint: string) {
  if (process.getuid?.() !== 0) return undefined;
  const [root, parent] = await Promise.all(
    [mountpoint, `${mountpoint}/..`].map((path) => stat(path).catch(() => undefined)),
  );
  return parent?.uid === 0 ? root : undefined;
}
