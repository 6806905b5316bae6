// Finds the files of each kind of data on this node, and writes them to a repository.

import { existsSync } from "node:fs";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import type { Abortable } from "../../../lib/index.ts";
import { createDirectorySync } from "../../../lib/io/atomic-file.ts";
import type { Database } from "../../../model/state/backups/backup-status.ts";
import { findSharedRule } from "../../../model/state/backups/shared-volumes.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import { sourcesOf } from "../../../model/state/index.ts";
import { hasEntries } from "../../volumes/io/archive-inventory.ts";
import { refuseForeignUser } from "../../volumes/io/find-volumes.ts";
import { buildDefinition } from "../../volumes/io/import-volume.ts";
import { holdsData } from "../../volumes/storage-guard.ts";
import { toSnapshotLabels } from "../volume-snapshot.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { findDatabase, watchForDatabases } from "./find-database.ts";
import { resolveHostPath } from "./host-paths.ts";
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
  readonly onProgress: (progress: { bytes: number; totalBytes?: number }) => void;
};

type Uploaded = {
  readonly backup: BackupView & { readonly bytes: number };
  /** Looked for unless the files come from a snapshot. */
  readonly database: Database | undefined;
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

export async function uploadData(
  deps: BackupDeps,
  upload: Upload,
  { signal }: Abortable,
): Promise<Uploaded> {
  const { member, repository, labels, parent, pinnedPath } = upload;
  const options = { signal };
  if (member.kind === "volume" && pinnedPath === undefined) {
    const view = await deps.local.requireCurrent(member.volume, options);
    if (view.kind !== "engine") return await uploadArchive(deps, upload, options);
  }
  const parts = pinnedPath ? [{ path: pinnedPath }] : await findParts(deps, member, options);
  const paths = parts.map(({ path }) => path);
  const sizes = await Array.fromAsync(paths, (path) => measureContent(path, options));
  let database: Database | undefined;
  for (const path of pinnedPath ? [] : paths) database ??= await findDatabase(path, options);
  const content = {
    ...labels,
    ...(database && labels.method === "live" && { database: database.type }),
    isEmpty: sizes.every(({ isEmpty }) => isEmpty),
    bytes: sizes.reduce((sum, { bytes }) => sum + bytes, 0),
  };
  await using cleanup = new AsyncDisposableStack();
  if (hasManifest(member)) {
    const syncStates = member.kind === "synced" ? deps.syncStates : undefined;
    const syncState = await syncStates?.exportState(member.volume, options);
    paths.unshift(await writeManifest(deps, { parts, syncState }, cleanup));
  }
  const [path = "", ...extraPaths] = paths;
  const onProgress = (bytes: number) => upload.onProgress({ bytes, totalBytes: content.bytes });
  const request = {
    ...toSnapshotLabels(content, upload.orderTags),
    path,
    extraPaths,
    parent,
    onProgress,
  };
  return { backup: { ...content, ...(await repository.backup(request, options)) }, database };
}

/** The engine mounts the volume of a file server or plugin only for a container. */
async function uploadArchive({ local }: BackupDeps, upload: Upload, options: Abortable) {
  const read = () => local.store.read(upload.member.volume, options);
  const content = { ...upload.labels, isArchive: true, isEmpty: !(await hasEntries(read())) };
  let database: Database | undefined;
  const onFound = (found: Database) => {
    database ??= found;
  };
  async function* readWithProgress() {
    let bytes = 0;
    for await (const chunk of watchForDatabases(read(), onFound)) {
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
  return { backup: { ...content, ...stored }, database };
}

async function writeManifest(deps: BackupDeps, manifest: Manifest, cleanup: AsyncDisposableStack) {
  createDirectorySync(stagingPath(deps));
  const directory = cleanup.use(await mkdtempDisposable(join(stagingPath(deps), "manifest-")));
  const path = join(directory.path, manifestName);
  await writeFile(path, JSON.stringify(manifest));
  return path;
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
  const { kind } = await local.requireCurrent(volume, options);
  const path = (await local.store.find(volume, options))?.mountpoint;
  if (kind === "engine" && path && existsSync(path)) return path;
  throw new Error(
    "The daemon cannot read its directory. Run the daemon as root on the host, or use `x-export`.",
  );
}
