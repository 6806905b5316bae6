// Finds the file systems that hold a node's state, containers, images, volumes and pools.

import { realpath, stat } from "node:fs/promises";
import {
  type Mount,
  networkTypes,
  readMounts,
  selectMount,
} from "../../agent/runtime/io/mount-table.ts";
import { type Abortable, codeOf } from "../../lib/index.ts";
import { storageKind } from "../../model/spec/index.ts";
import { storageOf } from "../../model/state/index.ts";
import { groupOfVolume, groupsOf } from "../../model/state/replication/groups.ts";
import type { NodeContext } from "../context.ts";
import { poolsPath } from "../paths.ts";
import type { Content, FileSystem } from "./file-system.ts";

export type StorageDirectory = { readonly path: string; readonly content: Content };

type Context = Pick<NodeContext, "self" | "state" | "runtime" | "paths" | "settings">;

/** Throws if the engine does not respond. */
export async function listEngineDirectories(
  { self, state, runtime }: Context,
  options: Abortable,
): Promise<readonly StorageDirectory[]> {
  const { directories } = await runtime.info(options);
  if (directories === undefined) return [];
  const found: StorageDirectory[] = [
    { path: directories.containers, content: "containers" },
    { path: directories.images, content: "images" },
    { path: directories.volumes, content: "volumes" },
  ];
  const names = new Set<string>();
  for (const [name, { kind, locations }] of storageOf(state.get())) {
    if (kind === "path" || groupOfVolume(state.get(), name) !== undefined) continue;
    for (const { nodeId, source = name } of locations) if (nodeId === self) names.add(source);
  }
  const volumes = names.size === 0 ? [] : ((await runtime.volumes?.list(options)) ?? []);
  for (const volume of volumes) {
    const kind = storageKind({ name: volume.driver, options: volume.options });
    // A plain volume may be a link to another disk, or have one mounted on it.
    const path = kind === "directory" ? volume.options["device"] : volume.mountpoint;
    if (names.has(volume.name) && path && kind !== "plugin") found.push({ path, content: "data" });
  }
  return found;
}

export function listOwnDirectories(context: Context): readonly StorageDirectory[] {
  const { self, paths, settings } = context;
  const state = context.state.get();
  const found: StorageDirectory[] = [
    { path: paths.data, content: "state" },
    { path: paths.log, content: "state" },
  ];
  // This is the disk on which pools grow. The replicator reports on each pool's own file system.
  const groups = groupsOf(state).values();
  if (groups.some(({ primary, standbys }) => primary === self || standbys.includes(self)))
    found.push({ path: settings.poolDirectory ?? poolsPath(paths.data), content: "pools" });
  for (const [name, { kind, locations }] of storageOf(state)) {
    if (kind !== "path") continue;
    for (const { nodeId, hasData, source = name } of locations)
      if (nodeId === self && hasData) found.push({ path: source, content: "data" });
  }
  return found;
}

/** Groups directories by their file system. One instance serves a daemon's whole run. */
export class FileSystemFinder {
  readonly #seenWritable = new Set<string>();

  /** The first directory of each file system is the one to probe. */
  async find(directories: readonly StorageDirectory[]): Promise<readonly FileSystem[]> {
    const mounts = await readMounts().catch(() => []);
    const found = new Map<string, FileSystem & { readonly contents: Content[] }>();
    for (const { path, content } of directories) {
      const mount = await resolveMount(mounts, path, content);
      if (mount === undefined || this.#isReadOnlyByDesign(mount)) continue;
      const { device } = mount;
      const { contents } = found.getOrInsert(device, { device, directory: path, contents: [] });
      const isImplied = content === "data" && contents.includes("volumes");
      if (!(contents.includes(content) || isImplied)) contents.push(content);
    }
    return [...found.values()];
  }

  /** A daemon in a container or a hardened unit may get a read-only view of a healthy disk. */
  #isReadOnlyByDesign({ at, isReadOnlyView }: Mount): boolean {
    if (!isReadOnlyView) this.#seenWritable.add(at);
    return !this.#seenWritable.has(at);
  }
}

/** Undefined for a path that is no directory, or that the daemon cannot see. */
async function resolveMount(mounts: readonly Mount[], path: string, content: Content) {
  // A file server is no disk of this node, and a call to one that is down would block a thread.
  const isRemote = (mount: Mount | undefined) =>
    content === "data" && networkTypes.test(mount?.type ?? "");
  if (isRemote(selectMount(mounts, path))) return undefined;
  try {
    const mount = selectMount(mounts, await realpath(path));
    return !isRemote(mount) && (await stat(path)).isDirectory() ? mount : undefined;
  } catch (error) {
    // A file system that has shut down after an error fails even these calls.
    return codeOf(error) === "EIO" ? selectMount(mounts, path) : undefined;
  }
}
