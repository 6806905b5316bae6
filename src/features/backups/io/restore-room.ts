// Keeps the download of a backup from taking the disk space that running services need.

import { existsSync } from "node:fs";
import { rename, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, codeOf, shellQuoteIfNeeded } from "../../../lib/index.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { formatBytes } from "../../../lib/units.ts";
import { listReplacedData } from "../../../model/state/backups/replaced-data.ts";
import { BackupError } from "../errors.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { listRoots } from "./databases/restore-files.ts";

type Sized = {
  readonly volume: string;
  readonly repository?: string | undefined;
  readonly backup: Pick<BackupView, "bytes" | "diskBytes">;
};

type Download = Sized & {
  readonly directory: string;
  /** The present files stay until the restore has succeeded. */
  readonly keepsFiles: boolean;
  /** The volume has data, which the backup is to replace. */
  readonly replace: boolean;
  /** What is downloaded beside the backup's files. */
  readonly extraBytes: number;
};

/** What stays free, as for the copy of a backup. A small disk keeps a tenth of its size. */
const maxReserveBytes = 512 * 2 ** 20;
const spaceCheckMs = 250;
const copyNote = " The files count twice, since they are copied to the volume's mount.";
const deleteFirstOffer =
  "\nOr add --delete-first, which stops the services, backs up the present data, and deletes it before the download.";

/** Checks for room beside the present data, if there is any. */
export async function requireRoom(deps: BackupDeps, download: Download, options: Abortable) {
  const { volume, backup, directory, keepsFiles, replace, extraBytes } = download;
  const present = replace ? await estimate(deps, download, options) : undefined;
  if (present?.root === undefined)
    return await requireSpace(deps, directory, (backup.diskBytes ?? 0) + extraBytes);
  const { root, allocated } = present;
  const needed = present.needed + extraBytes;
  // A host path is renamed into place, and a pool grows by itself.
  const isPooled = deps.local.isPooled(volume);
  const isCopied = !volume.startsWith("/") && !isPooled && !(await canLink(directory, root));
  const neededForCopy = isCopied ? Math.max(0, needed - (keepsFiles ? 0 : allocated)) : 0;
  const isOneDisk = (await stat(directory)).dev === (await stat(root)).dev;
  const { free, reserve } = await readSpace(root);
  const fitsInPlace = keepsFiles && !isPooled && free + allocated >= needed + reserve;
  const offer = describeKeptCopy(deps, volume) + (fitsInPlace ? deleteFirstOffer : "");
  if (isOneDisk && neededForCopy > 0)
    await requireSpace(deps, directory, needed + neededForCopy, copyNote + offer);
  await requireSpace(deps, directory, needed, offer);
  if (neededForCopy > 0) await requireSpace(deps, root, neededForCopy, offer);
}

/** Names no other volume, which may be of a namespace that the caller cannot see. */
function describeKeptCopy({ state, local }: BackupDeps, volume: string): string {
  const kept = listReplacedData(state.get()).find(
    (replaced) => replaced.volume === volume && replaced.node === local.node && !replaced.group,
  );
  if (kept === undefined) return "";
  return ` To delete what an earlier restore has kept: skein volume snapshot ${shellQuoteIfNeeded(volume)} --rm ${kept.id}`;
}

/** Checks for room in the place of the present data. */
export async function requireRoomAfterDeletion(
  deps: BackupDeps,
  backup: Sized,
  options: Abortable,
) {
  const { root, needed, allocated } = await estimate(deps, backup, options);
  if (root !== undefined) await requireSpace(deps, root, needed - allocated);
}

/**
 * The space that a backup needs, and that the present data takes. For a backup from before 0.7, only
 * that data shows how much of its size is holes or hard links.
 */
async function estimate(deps: BackupDeps, sized: Sized, options: Abortable) {
  const { bytes = 0, diskBytes } = sized.backup;
  const paths = (await listRoots(deps, sized, options)).map(({ path }) => path).filter(existsSync);
  const [root] = paths;
  if (root === undefined) return { root, needed: 0, allocated: 0 };
  const allocated = await measure(paths, [], options);
  if (diskBytes !== undefined) return { root, needed: diskBytes, allocated };
  const apparent = await measure(paths, ["--apparent-size", "--count-links"], options);
  return { root, needed: Math.max(0, bytes - Math.max(0, apparent - allocated)), allocated };
}

/** A signal that aborts when the disk of a download runs low. */
export function watchRoom(deps: BackupDeps, directory: string, options: Abortable): AbortSignal {
  const controller = new AbortController();
  const watch = async () => {
    for (;;) {
      await deps.clock.sleep(spaceCheckMs, options);
      await requireSpace(deps, directory, 0);
    }
  };
  watch().catch((error: unknown) => controller.abort(error));
  return controller.signal;
}

/** Hard links cross neither a mount, even of the same disk, nor a subvolume. */
export async function canLink(from: string, to: string): Promise<boolean> {
  if ((await stat(from)).dev !== (await stat(to)).dev) return false;
  // The kernel compares the mounts before it looks for the file.
  const absent = `.skein-${crypto.randomUUID()}`;
  return await rename(join(from, absent), join(to, absent)).then(
    () => true,
    (error: unknown) => codeOf(error) !== "EXDEV",
  );
}

/** Checks for room in the directory `to`. */
export async function requireRoomForCopy(
  deps: BackupDeps,
  {
    from,
    to,
    offer = deleteFirstOffer,
  }: { readonly from: string; readonly to: string; readonly offer?: string },
  options: Abortable,
): Promise<void> {
  await requireSpace(deps, to, await measure([from], [], options), offer);
}

/** Whether a disk has less than running services need. */
export async function isLowOnSpace(path: string): Promise<boolean> {
  const { free, reserve } = await readSpace(path);
  return free < reserve;
}

export async function requireSpace(
  { local }: BackupDeps,
  directory: string,
  bytes: number,
  offer = "",
) {
  const { free, reserve } = await readSpace(directory);
  if (free >= bytes + reserve) return;
  const amount = bytes > 0 ? formatBytes(bytes) : "more";
  throw new BackupError(
    "conflict",
    `The restore needs ${amount} in ${directory} on ${local.node}, where ${formatBytes(free)} is free, and ${formatBytes(reserve)} must stay free for running services. Free some space.${offer}`,
  );
}

async function readSpace(path: string) {
  const { bavail, blocks, bsize } = await statfs(path);
  // Some network file systems report no size.
  const free = blocks === 0 ? Infinity : bavail * bsize;
  return { free, reserve: Math.min(maxReserveBytes, (blocks * bsize) / 10) };
}

/** Files may vanish meanwhile, which `du` reports as a failure. */
async function measure(paths: readonly string[], flags: readonly string[], options: Abortable) {
  const script = 'du --total --summarize --block-size=1 "$@" 2>/dev/null | tail -n 1';
  const total = await runProgram(["sh", "-c", script, "du", ...flags, "--", ...paths], options);
  return Number.parseInt(total, 10) || 0;
}
