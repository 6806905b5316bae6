// Finds the files of each kind of data on this node, and writes them to a repository.

import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { verifyTarComplete } from "../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import type { Abortable } from "../../../lib/index.ts";
import { createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { findSharedRule } from "../../../model/state/backups/shared-volumes.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import { sourcesOf } from "../../../model/state/index.ts";
import { hasEntries } from "../../volumes/io/archive-inventory.ts";
import {
  type DataPart,
  findVolumeDirectory,
  type LiveData,
} from "../../volumes/io/databases/live-data.ts";
import { readArchive } from "../../volumes/io/databases/read-archive.ts";
import { refuseForeignUser } from "../../volumes/io/find-volumes.ts";
import { buildDefinition } from "../../volumes/io/import-volume.ts";
import { holdsData } from "../../volumes/storage-guard.ts";
import { toSnapshotLabels } from "../volume-snapshot.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { resolveHostPath } from "./host-paths.ts";
import type { LiveRead } from "./live-read.ts";
import { measureContent } from "./measure-content.ts";
import type { Repository } from "./repository.ts";
import { hasManifest, type Manifest, manifestName, stagingPath } from "./snapshot-layout.ts";

type Upload = {
  readonly member: VolumeBackup;
  readonly repository: Repository;
  readonly labels: Omit<BackupView, "id" | "isEmpty">;
  readonly orderTags: Readonly<Record<string, string>>;
  readonly parent: string | undefined;
  /** The directory of a pooled volume in its snapshot. */
  readonly pinnedPath: string | undefined;
  /** Set unless its tasks are stopped, or it is in a pool. */
  readonly live: LiveRead | undefined;
  readonly onProgress: (progress: { bytes: number; totalBytes?: number }) => void;
};

/** The upload of an archive reports its progress after each part of this size. */
const archiveProgressBytes = 16 * 2 ** 20;

/** @throws Error unless this node has the current and complete data. */
export async function requireData(
  deps: BackupDeps,
  member: VolumeBackup,
  options: Abortable & { readonly stops: boolean },
): Promise<void> {
  const { state, local } = deps;
  const { name, kind, location } = member;
  if (kind === "path") return void (await findPath(deps, member, options));
  if (findSharedRule(state.get(), name)) {
    const definition = buildDefinition(state.get(), name);
    // Without a driver, the engine would create an empty local volume.
    if (definition.driver) await local.store.create(definition, options);
  }
  for (const volume of sourcesOf(name, location)) {
    const view = await local.requireCurrent(volume, options);
    if (options.stops) refuseForeignUser(view);
  }
}

/** Describes data for the search for its database. */
export async function describeLiveData(
  deps: BackupDeps,
  member: VolumeBackup,
  options: Abortable,
): Promise<LiveData> {
  const { name, volume, kind, spec } = member;
  const view = await findArchivedVolume(deps, member, options);
  const parts: readonly DataPart[] = view
    ? [{ path: await findVolumeDirectory(deps.local, view, options) }]
    : await findParts(deps, member, options);
  return { name, volume, kind, parts, acceptsLive: spec.acceptsLive };
}

export async function uploadData(
  deps: BackupDeps,
  upload: Upload,
  { signal }: Abortable,
): Promise<BackupView & { readonly bytes: number }> {
  const { member, repository, labels, parent, pinnedPath, live } = upload;
  if (pinnedPath === undefined && (await findArchivedVolume(deps, member, { signal })))
    return await uploadArchive(deps, upload, { signal });
  const copy = live?.capture.copy;
  const options = { signal: copy ? AbortSignal.any([signal, copy.signal]) : signal };
  const parts = pinnedPath ? [{ path: pinnedPath }] : await findParts(deps, member, options);
  const paths = parts.map(({ path }) => (copy?.base ?? "") + path);
  const sizes = await Array.fromAsync(paths, (path) => measureContent(path, options));
  const content = {
    ...labels,
    isEmpty: sizes.every(({ isEmpty }) => isEmpty),
    bytes: sizes.reduce((sum, { bytes }) => sum + bytes, 0),
    diskBytes: sizes.reduce((sum, { diskBytes }) => sum + diskBytes, 0),
  };
  await using cleanup = new AsyncDisposableStack();
  let [path = ""] = paths;
  let extraPaths: readonly string[] = [];
  if (hasManifest(member)) {
    const syncStates = member.kind === "synced" ? deps.syncStates : undefined;
    const syncState = await syncStates?.exportState(member.volume, options);
    path = join(copy?.base ?? (await createManifestDirectory(deps, cleanup)), manifestName);
    await writeFile(path, JSON.stringify({ parts, syncState } satisfies Manifest));
    // Relative to the manifest, a copy has the path of its original.
    extraPaths = parts.map((part) => (copy ? `.${part.path}` : part.path));
  }
  const onProgress = (bytes: number) => upload.onProgress({ bytes, totalBytes: content.bytes });
  const request = {
    ...toSnapshotLabels(content, upload.orderTags),
    path,
    extraPaths,
    parent,
    ignoresCtime: live?.capture.ignoresCtime,
    onProgress,
  };
  return { ...content, ...(await repository.backup(request, options)) };
}

/** The engine mounts the volume of a file server or plugin only for a container. */
async function findArchivedVolume({ local }: BackupDeps, member: VolumeBackup, options: Abortable) {
  if (member.kind !== "volume") return undefined;
  const view = await local.requireCurrent(member.volume, options);
  return view.kind === "engine" ? undefined : view;
}

async function uploadArchive({ local }: BackupDeps, upload: Upload, options: Abortable) {
  const { member, live } = upload;
  const readInPlace = () => local.store.read(member.volume, options);
  const isEmpty = !(await hasEntries(readInPlace()));
  const content = { ...upload.labels, isArchive: true, isEmpty };
  async function* readWithProgress() {
    let bytes = 0;
    const archive = live
      ? readArchive(local, live.data, live.capture, options)
      : verifyTarComplete(readInPlace());
    for await (const chunk of archive) {
      yield chunk;
      const steps = Math.floor(bytes / archiveProgressBytes);
      bytes += chunk.length;
      if (Math.floor(bytes / archiveProgressBytes) > steps) upload.onProgress({ bytes });
    }
  }
  const stored = await upload.repository.write(
    toSnapshotLabels(content, upload.orderTags),
    readWithProgress,
    options,
  );
  return { ...content, ...stored };
}

async function createManifestDirectory(deps: BackupDeps, cleanup: AsyncDisposableStack) {
  createDirectorySync(stagingPath(deps));
  return cleanup.use(await mkdtempDisposable(join(stagingPath(deps), "manifest-"))).path;
}

async function findParts(
  deps: BackupDeps,
  member: VolumeBackup,
  options: Abortable,
): Promise<Manifest["parts"]> {
  const { volume, kind, location } = member;
  if (kind === "path") return [{ path: await findPath(deps, member, options) }];
  if (kind !== "image") return [{ path: await findDirectory(deps, volume, options) }];
  const parts: Manifest["parts"] = [];
  for (const { name, container, target, isDetached } of location.imageVolumes ?? []) {
    if (isDetached && !(await deps.local.store.find(name, options))) continue;
    parts.push({ path: await findDirectory(deps, name, options), container, target });
  }
  return parts;
}

async function findPath(deps: BackupDeps, member: VolumeBackup, options: Abortable) {
  const { volume: path, location, spec } = member;
  const found = await deps.local.store.probe(path, options);
  // A path that is only declared as shared need not be on a network file system.
  const isDeclaredShared = findSharedRule(deps.state.get(), path) !== undefined;
  if (found === undefined || !(isDeclaredShared || holdsData(location, found)))
    throw new Error("Its data is missing. Restore or reset it.");
  if ((found.identity ?? found.shareId) === undefined)
    throw new Error("The daemon cannot read it. Run the daemon as root on the host.");
  return await resolveHostPath(deps, { path, repository: spec.repository }, options);
}

async function findDirectory({ local }: BackupDeps, volume: string, options: Abortable) {
  const view = await local.requireCurrent(volume, options);
  const path = view.kind === "engine" && (await findVolumeDirectory(local, view, options));
  if (path) return path;
  throw new Error(
    "The daemon cannot read its directory. Run the daemon as root on the host, or use `x-export`.",
  );
}
