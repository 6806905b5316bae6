// Fills engine volumes from a backup: a named or synced one, or all anonymous ones of a service.

import { chmod, lstat, mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Abortable } from "../../../lib/index.ts";
import { createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import { type ImageVolume, recordNameOf, storageOf } from "../../../model/state/index.ts";
import { VolumeFiller } from "../../volumes/io/fill-volume.ts";
import { findNode } from "../../volumes/io/find-volumes.ts";
import { buildDefinition, lockForImport } from "../../volumes/io/import-volume.ts";
import { BackupError } from "../errors.ts";
import { findFilledLocation } from "../restore-target.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { download, type RestoreRequest } from "./download.ts";
import { openRepository } from "./open-repository.ts";
import { canLink } from "./restore-room.ts";
import { type Manifest, stagingPath } from "./snapshot-layout.ts";

/** With a `target`, it gets only the part of a backup that was mounted there. */
type Destination = Pick<ImageVolume, "name"> & Partial<ImageVolume>;
type Parts = Manifest["parts"];

/** Downloads into the emptied volumes, so that it needs no more space than they do. */
export async function fillEmpty(deps: BackupDeps, request: RestoreRequest, { signal }: Abortable) {
  const destinations = findDestinations(deps, request);
  return await deps.fillVolume(
    toFillRequest(deps, request, destinations),
    async (directory, filling) => {
      await using files = await download(deps, request, directory, filling);
      checkParts(request, files.parts, destinations);
      await copyParts(deps, { files, destinations }, filling);
    },
    { signal },
  );
}

/** The tasks keep running, and the present data stays, until the whole backup is here and verified. */
export async function replaceFiles(
  deps: BackupDeps,
  request: RestoreRequest,
  { signal, report }: Reporting,
) {
  const all = findDestinations(deps, request);
  createDirectorySync(stagingPath(deps));
  await using files = await download(deps, request, stagingPath(deps), { signal });
  checkParts(request, files.parts, all);
  const destinations = all.filter((destination) => partsFor(destination, files.parts).length > 0);
  const sizeBytes =
    1024 * Number.parseInt(await runProgram(["du", "-sk", files.root], { signal }), 10);
  report({ step: "replacing", volume: request.volume });
  // This cannot be undone, so it continues if the client disconnects.
  const filled = await deps.fillVolume(
    { ...toFillRequest(deps, request, destinations), sizeBytes },
    (_, filling) => copyParts(deps, { files, destinations }, filling),
    deps,
  );
  const spared = all.filter((destination) => !destinations.includes(destination));
  return { ...filled, spared: spared.map(({ name }) => name) };
}

/** Like any import, it deletes no files on a file server. */
export async function importArchive(
  deps: BackupDeps,
  request: RestoreRequest,
  { signal }: Abortable,
) {
  const { volume, access, backup, replace, author } = request;
  const target = { volume, node: findNode(deps, deps.self), replace, purpose: "restored" };
  await using lock = await lockForImport(deps, target, { signal, author });
  await lock.waitUntilStopped();
  const options = { signal: lock.signal };
  const local = await deps.local.forFilling(volume, options);
  const definition = buildDefinition(deps.state.get(), volume, findOwner(deps, request));
  const settings = {
    definition,
    replace,
    force: true,
    compare: undefined,
    report: () => undefined,
  };
  const repository = await openRepository(deps, access, options);
  await repository.read(
    backup.id,
    (archive) => new VolumeFiller(deps, local, { ...settings, archive }).run(options),
    options,
  );
  const warning = await lock.commit();
  return { services: lock.services, ...(warning && { warning }) };
}

function findDestinations(deps: BackupDeps, { volume }: RestoreRequest): readonly Destination[] {
  const locations = locationsOfData(deps.state.get(), volume);
  const location = findFilledLocation(locations, findNode(deps, deps.self));
  return (volume.includes("/") && location?.imageVolumes) || [{ name: volume }];
}

function partsFor({ container, target }: Destination, parts: Parts): Parts {
  if (target === undefined) return parts;
  return parts.filter((part) => part.container === container && part.target === target);
}

function checkParts(request: RestoreRequest, parts: Parts, destinations: readonly Destination[]) {
  const used = destinations.flatMap((destination) => partsFor(destination, parts));
  if (used.length > 0) return;
  throw new BackupError(
    "invalid",
    `Backup ${request.backup.id} has none of the anonymous volumes that ${request.volume} has now. Choose another, or add --as NAME.`,
  );
}

function toFillRequest(deps: BackupDeps, request: RestoreRequest, all: readonly Destination[]) {
  const { replace, author } = request;
  const [volume = request.volume, ...others] = all.map(({ name }) => name);
  const namespace = findOwner(deps, request);
  return { volume, others, purpose: "restored", replace, namespace, author };
}

/** A copy under a new name belongs to the namespace of its source. */
function findOwner({ state }: BackupDeps, { backup }: RestoreRequest): string | undefined {
  const record = storageOf(state.get()).get(recordNameOf(state.get(), backup.volume));
  return backup.namespace ?? record?.namespace;
}

type Copy = {
  readonly files: Manifest;
  readonly destinations: readonly Destination[];
};

async function copyParts(
  deps: BackupDeps,
  { files, destinations }: Copy,
  filling: Abortable & { directoryOf(volume: string): string },
): Promise<void> {
  for (const destination of destinations) {
    const { name } = destination;
    const parts = partsFor(destination, files.parts);
    for (const { path, container, target } of parts) {
      // In one new volume, several anonymous volumes get a directory each.
      const subdirectory = parts.length > 1 ? `${container}${target}`.replaceAll("/", "_") : "";
      await copyTree(path, join(filling.directoryOf(name), subdirectory), filling);
    }
    if (files.syncState) await deps.syncStates?.importState(name, files.syncState, filling);
  }
}

/** Links the files if it can, which takes no space. Also gives `to` the attributes of a directory `from`. */
async function copyTree(from: string, to: string, { signal }: Abortable) {
  await mkdir(to, { recursive: true });
  // Directories would inherit, and keep, a setgid bit of the former root.
  await chmod(to, 0o700);
  const source = (await lstat(from)).isDirectory() ? `${from}/.` : from;
  const copy = (method: string) =>
    runProgram(["cp", "--archive", "--preserve=xattr", method, source, to], { signal });
  if (!(await canLink(dirname(from), to))) return void (await copy("--reflink=auto"));
  // A directory with a project quota refuses links from outside.
  await copy("--link").catch(() => copy("--reflink=auto"));
}
