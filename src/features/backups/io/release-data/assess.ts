// Finds the directories of some data on this node, and whether it can get a restore point here.

import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import { sourcesOf } from "../../../../model/state/index.ts";
import { maxPlainCopyBytes } from "../../../../model/state/restore-points/records.ts";
import { listExpendable, listPointsOf } from "../../../../model/state/restore-points/retention.ts";
import { findPauseRefusal } from "../../../volumes/io/databases/copy-paused.ts";
import { type DataName, listWritingContainers } from "../../../volumes/io/databases/live-data.ts";
import { holdsData } from "../../../volumes/storage-guard.ts";
import type { Place, Refusals } from "../../release-data/save-steps.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { deletedSuffix } from "../databases/kept-files.ts";
import { listRoots, type Root } from "../databases/restore-files.ts";
import { canClone, listCopies, readRoom, storePathOf } from "./point-store.ts";

/** A copy that only just fits would be deleted with the next write. */
const headroomBytes = 64 * 2 ** 20;
const unreadable =
  "The daemon cannot read its files. That takes root on the host, and a local disk.";

export async function assessPlaces(
  deps: BackupDeps,
  places: readonly Place[],
  options: Abortable,
): Promise<Refusals> {
  const refusals: Refusals = [];
  let plannedBytes = 0;
  for (const place of places) {
    try {
      if (!deps.local.isPooled(place.volume))
        plannedBytes += await requireCopyable(deps, place, plannedBytes, options);
      await requirePausable(deps, place, options);
    } catch (error) {
      options.signal.throwIfAborted();
      // The engine may answer the next time.
      if (!(error instanceof Refusal)) throw error;
      refusals.push({ volume: place.volume, cause: error.message });
    }
  }
  return refusals;
}

class Refusal extends Error {}

export function toDataName({ state }: BackupDeps, { name, volume }: Place): DataName {
  return { name, volume, kind: state.get().storage?.get(name)?.kind ?? "volume" };
}

/** @throws Error unless the daemon can read the recorded data. */
export async function findRoots(deps: BackupDeps, { name, volume }: Place, options: Abortable) {
  const { state, self, local } = deps;
  const location = locationsOfData(state.get(), volume).find(({ nodeId }) => nodeId === self);
  if (location === undefined) throw new Error(`${volume} has just moved.`);
  const sources = sourcesOf(name, location);
  if (volume.startsWith("/")) {
    const found = await local.store.probe(volume, options);
    if (!holdsData(location, found)) throw new Refusal("Its data is missing.");
    if (found?.identity === undefined) throw new Refusal(unreadable);
  } else {
    for (const source of sources)
      if ((await local.requireCurrent(source, options)).kind !== "engine")
        throw new Refusal(unreadable);
  }
  const roots = await listRoots(deps, { volume }, options).catch((error: unknown) => {
    throw volume.startsWith("/") ? new Refusal(messageOf(error)) : error;
  });
  if (roots.length < sources.length || !roots.every(({ path }) => existsSync(path)))
    throw new Refusal(unreadable);
  return roots;
}

async function requirePausable(deps: BackupDeps, place: Place, options: Abortable): Promise<void> {
  if (!place.staysInUse) return;
  const writers = await listWritingContainers(deps, [toDataName(deps, place)], options);
  const refusal = findPauseRefusal(deps, writers);
  if (refusal !== undefined) throw new Refusal(refusal);
}

/** Returns the space that its copy takes. `plannedBytes` is that of the release's other copies. */
async function requireCopyable(
  deps: BackupDeps,
  place: Place,
  plannedBytes: number,
  options: Abortable,
): Promise<number> {
  let neededBytes = 0;
  for (const root of await findRoots(deps, place, options)) {
    const disk = root.volume ? dirname(root.path) : deps.dataDirectory;
    const bytes = await measure(root, options);
    const isCloned = await canClone(disk, root);
    if (bytes > maxPlainCopyBytes && !isCloned)
      throw new Refusal(`It is larger than ${formatBytes(maxPlainCopyBytes)}.`);
    const isReused = listReusable(deps, place.volume, root).length > 0;
    neededBytes += isCloned || isReused ? 0 : bytes;
    if (!(await hasRoom(disk, plannedBytes + neededBytes)))
      throw new Refusal(
        `Its copy of ${formatBytes(bytes)} would fill a disk of ${deps.local.node}.`,
      );
  }
  return neededBytes;
}

export async function hasRoom(path: string, bytes: number): Promise<boolean> {
  return (await readRoom(path)) >= bytes + headroomBytes;
}

/** The ids of the copies whose files a new one may overwrite. Those of no restore point come first. */
export function listReusable(deps: BackupDeps, volume: string, root: Root): readonly string[] {
  const state = deps.state.get();
  const place = { volume, nodeId: deps.self };
  const present = listCopies(storePathOf(deps, volume, root)).filter(
    (name) => !name.endsWith(deletedSuffix),
  );
  const recorded = listPointsOf(state, place).map(({ id }) => id);
  const expendable = listExpendable(state, place).map(({ id }) => id);
  return [
    ...present.filter((id) => !recorded.includes(id)),
    ...expendable.filter((id) => present.includes(id)),
  ];
}

async function measure({ path }: Root, options: Abortable): Promise<number> {
  const { measureTree } = await import("../../../volumes/io/databases/mirror-thread.ts");
  return await measureTree(path, options).catch((error: unknown) => {
    throw new Refusal(messageOf(error));
  });
}
