// Lists the volumes that a database's container would get, and reads their data directories.

import { access, glob, lstat, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { VolumeStore } from "../../../../agent/runtime/index.ts";
import { type Abortable, codeOf } from "../../../../lib/index.ts";
import { resolveMountedPath } from "../../../../model/spec/database-server.ts";
import type { DatabaseStart } from "../../../../model/state/databases/database-start.ts";
import { expandVolumeName } from "../../../../model/state/index.ts";
import { imageVolumesOf } from "../../storage-guard.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { typesByFileName } from "./find-database.ts";

/** Where images and their users put the data directory in a volume. */
const usualDirectories = "{.,*,*/data,*/docker}";

export type DataVolume = {
  readonly target: string;
  readonly subpath?: string | undefined;
  /** The name of its storage record. This and `name` are absent if it keeps no data yet. */
  readonly storage?: string;
  /** The engine's name for it, or its path on the host. */
  readonly name?: string;
  /** Its directory on the host, if it exists. */
  readonly root?: string | undefined;
  readonly isAnonymous?: true;
  /** An anonymous volume that the running revision does not mount. */
  readonly isDetached?: true | undefined;
  /** An anonymous volume that the new revision does not mount. */
  readonly isDropped?: boolean;
};

/** A directory, from the root of a volume. */
export type Place = { readonly volume: DataVolume; readonly directory: string };

/** A data directory. Only that of PostgreSQL states its version. */
export type DatabaseFiles = Place & { readonly version: string | undefined };

/** @param declared the paths of the image's `VOLUME`s, if the node has the image */
export async function listDataVolumes(
  deps: Pick<VolumeDeps, "state"> & { readonly store: Pick<VolumeStore, "find"> },
  { task, spec, server, data }: DatabaseStart,
  declared: readonly string[] | undefined,
  options: Abortable,
): Promise<readonly DataVolume[]> {
  const state = deps.state.get();
  const findRoot = async (name: string) =>
    name.startsWith("/") ? name : (await deps.store.find(name, options))?.mountpoint;
  // Of several at one target, the last counts.
  const volumes: DataVolume[] = (declared ?? []).map((target) => ({ target }));
  const unnamed = server.mounts.filter(({ kind, source }) => kind === "volume" && !source);
  volumes.push(...unnamed.map(({ target }) => ({ target })));
  const anonymousTargets = volumes.map(({ target }) => join(target, "."));
  for (const { name, target, isDetached } of imageVolumesOf(state, task)) {
    const isDropped = declared !== undefined && !anonymousTargets.includes(target);
    const root = await findRoot(name);
    const storage = task.service;
    volumes.push({ target, storage, name, root, isAnonymous: true, isDetached, isDropped });
  }
  for (const { target, subpath, delivery, expandsSubpath } of server.mounts) {
    if (unnamed.some((each) => each.target === target)) continue;
    const storage = data.mounts.find((mount) => mount.spec?.target === target)?.name;
    if (storage === undefined || expandsSubpath) {
      volumes.push({ target });
      continue;
    }
    const name = expandVolumeName(storage, spec, { ...task, node: state.nodes.get(task.nodeId) });
    const root = await findRoot(name);
    volumes.push({ target, subpath: subpath ?? delivery?.within, storage, name, root });
  }
  return volumes;
}

/** Where a path of the container is. Undefined if it is in no volume. */
export function resolvePlace(volumes: readonly DataVolume[], path: string): Place | undefined {
  const mounted = volumes.filter(({ isDropped }) => !isDropped);
  const resolved = resolveMountedPath(mounted, join(path, "."));
  return resolved && { volume: resolved.mount, directory: resolved.directory };
}

/** The directories in the mounted part of a volume that may be data directories. */
export async function searchVolume(volume: DataVolume): Promise<readonly Place[]> {
  const { root, subpath = "" } = volume;
  if (!root) return [];
  const pattern = `${usualDirectories}/{${[...typesByFileName.keys()].join()}}`;
  const files = await Array.fromAsync(glob(pattern, { cwd: join(root, subpath) }));
  return files.sort().map((file) => ({ volume, directory: join("/", subpath, dirname(file)) }));
}

export async function readFiles(
  place: Place,
  { signal }: Abortable,
): Promise<DatabaseFiles | "none" | "unreadable"> {
  const { root } = place.volume;
  if (root === undefined) return "none";
  try {
    // A daemon in a container may not see the engine's directories at all.
    await access(root);
    for (const [name, type] of typesByFileName) {
      const path = join(root, place.directory, name);
      const stats = await lstat(path).catch(ignoreMissing);
      // A container controls the file, and could make it a pipe or a link to a file of the host.
      if (!stats?.isFile()) continue;
      if (type !== "postgres") return { ...place, version: undefined };
      const text = stats.size > 8 ? "" : await readFile(path, { encoding: "utf8", signal });
      const version = /^\d+(?:\.\d)?$/.exec(text.trim())?.[0];
      if (version !== undefined) return { ...place, version };
    }
    return "none";
  } catch {
    signal.throwIfAborted();
    return "unreadable";
  }
}

function ignoreMissing(error: unknown): undefined {
  if (!["ENOENT", "ENOTDIR"].includes(codeOf(error) ?? "")) throw error;
}
