// Restores a host path: downloads beside it, and renames the result into place.

import { existsSync, readdirSync, renameSync, statSync } from "node:fs";
import { chmod, chown, mkdir, readFile, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { type Abortable, assert } from "../../../lib/index.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { lazy } from "../../../lib/lazy.ts";
import { locationsOfData, nestedPaths } from "../../../model/state/backups/data-locations.ts";
import { sharedVolumes } from "../../../model/state/backups/shared-volumes.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import { explainUnusedImport } from "../../volumes/import-effect.ts";
import { findNode } from "../../volumes/io/find-volumes.ts";
import { activeTasks, nodesSharing } from "../../volumes/io/volume-locks.ts";
import { BackupError } from "../errors.ts";
import { findFilledLocation } from "../restore-target.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { emptyDirectory } from "./databases/restore-files.ts";
import { download, type RestoreRequest, removeTree } from "./download.ts";
import { enclosingPaths, resolveHostPath } from "./host-paths.ts";

/** A fixed name, so that the next attempt removes what a crash has left. */
const stagingName = ".skein-restore";

type Target = { readonly path: string; readonly staging: string; readonly isMountPoint: boolean };

export async function restorePath(deps: BackupDeps, request: RestoreRequest, options: Reporting) {
  const { state, observations, self } = deps;
  const { volume, replace, author } = request;
  await deps.catchUp(options);
  const node = findNode(deps, self);
  const location = findFilledLocation(locationsOfData(state.get(), volume), node);
  const target = await checkTarget(deps, request, options);
  const formerNode = location?.nodeId ?? self;
  // A lost directory with backups of its own keeps waiting for those, which may be consistent.
  const waiting = volumeBackups(state.get())
    .filter(
      (data) => data.location.nodeId === formerNode && data.location.lost && data.status?.success,
    )
    .map(({ name }) => name);
  const nested = nestedPaths(state.get(), volume, formerNode).filter(
    (name) => !waiting.includes(name),
  );
  const volumes = [volume, ...nested];
  const scope = { volumes, nodes: nodesSharing(deps, volume, self), purpose: "restored" };

  await using held = new AsyncDisposableStack();
  const stopTasks = lazy(async () => {
    const lock = held.use(await deps.locks.acquire(scope, { signal: options.signal, author }));
    await lock.waitUntilStopped();
    return lock;
  });
  // Tasks keep running during the download, unless they would see it.
  const canKeepRunning = replace && location?.nodeId === self && !target.isMountPoint;
  if (!canKeepRunning || request.deletesFirst) await stopTasks();
  const isDirectory = statSync(target.path, { throwIfNoEntry: false })?.isDirectory();
  if (request.deletesFirst && isDirectory) await emptyDirectory(target.path, options);
  await removeTree(target.staging, options);
  await mkdir(dirname(target.staging), { recursive: true });
  await mkdir(target.staging, { mode: 0o700 });
  held.defer(() => removeTree(target.staging, deps));
  if ((await deps.local.store.probe(target.staging, options)) === undefined)
    throw new BackupError("invalid", `The daemon cannot see ${volume}. Run it on the host.`);
  const [restored] = (await download(deps, request, target.staging, options)).parts;
  assert(restored, "the backup of a path has one part");
  await runProgram(["sync", "-f", target.staging], options);

  if (replace) options.report({ step: "replacing", volume });
  const lock = await stopTasks();
  await checkTarget(deps, request, lock);
  await moveIntoPlace(restored.path, target);
  await runProgram(["sync", "-f", target.path], deps);
  await removeTree(target.staging, deps);
  if (!sharedVolumes(state.get()).has(volume)) await lock.releaseTo(self);
  const facts = { state: state.get(), observations: observations.get() };
  const warning = explainUnusedImport(facts, volume, node);
  return { services: lock.services, ...(warning && { warning }) };
}

async function checkTarget(
  deps: BackupDeps,
  { volume, access: { repository }, replace }: RestoreRequest,
  options: Abortable,
): Promise<Target> {
  const conflict = (rest: string) =>
    new BackupError("conflict", `${volume} on ${deps.local.node} ${rest}`);
  const [outer] = activeTasks(deps, { volumes: enclosingPaths(deps, volume), nodes: [deps.self] });
  if (outer) throw conflict(`is in a directory that ${outer.service} uses. Stop that first.`);
  const path = await resolveHostPath(deps, { path: volume, repository }, options);
  if (!replace && hasFiles(path))
    throw conflict("is not empty. Move it away, or add --replace to delete its files.");
  const mountPoints = await listMountPoints();
  const inner = mountPoints.find((point) => point.startsWith(`${path}/`));
  if (inner) throw conflict(`has another file system at ${inner}. Unmount that first.`);
  const isMountPoint = mountPoints.includes(path);
  const staging = isMountPoint
    ? join(path, stagingName)
    : join(dirname(path), `${stagingName}-${basename(path)}`);
  return { path, staging, isMountPoint };
}

function hasFiles(path: string): boolean {
  const found = statSync(path, { throwIfNoEntry: false });
  if (!found?.isDirectory()) return found !== undefined;
  return readdirSync(path).some((name) => name !== stagingName && name !== "lost+found");
}

async function listMountPoints(): Promise<readonly string[]> {
  const lines = (await readFile("/proc/self/mounts", "utf8")).trim().split("\n");
  const decode = (_: string, octal: string) => String.fromCharCode(Number.parseInt(octal, 8));
  return lines.map((line) => (line.split(" ")[1] ?? "").replace(/\\(\d{3})/g, decode));
}

/** A mount point cannot be renamed, so its entries are. */
async function moveIntoPlace(restored: string, { path, staging, isMountPoint }: Target) {
  const replaced = join(staging, "replaced");
  if (!isMountPoint) {
    const away: Move[] = existsSync(path) ? [{ from: path, to: replaced }] : [];
    return renameAll([...away, { from: restored, to: path }]);
  }
  const entries = (from: string, to: string) =>
    readdirSync(from)
      .filter((name) => name !== stagingName)
      .map((name) => ({ from: join(from, name), to: join(to, name) }));
  await mkdir(replaced);
  renameAll([...entries(path, replaced), ...entries(restored, path)]);
  const { uid, gid, mode } = await stat(restored);
  await chown(path, uid, gid);
  await chmod(path, mode);
}

type Move = { readonly from: string; readonly to: string };

/** If one fails, the others are undone. */
function renameAll(moves: readonly Move[]): void {
  using undo = new DisposableStack();
  for (const { from, to } of moves) {
    renameSync(from, to);
    undo.defer(() => renameSync(to, from));
  }
  undo.move();
}
