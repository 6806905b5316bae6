import { existsSync } from "node:fs";
import { chown, mkdir, mkdtempDisposable, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, abortOnDispose, assert } from "../../../lib/index.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import type { RestoredData } from "../../../model/state/backups/restore-record.ts";
import { dumpName } from "../../volumes/io/databases/dump-database.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { listDumpedPaths, maxMarkerDepth } from "./databases/dumped-files.ts";
import { openRepository, type RepositoryAccess } from "./open-repository.ts";
import { requireRoom, watchRoom } from "./restore-room.ts";
import { hasManifest, readLayout } from "./snapshot-layout.ts";

export type RestoreRequest = {
  /** The data to fill. */
  readonly volume: string;
  readonly access: RepositoryAccess;
  readonly backup: BackupView;
  /** The volume has data, which the operator has agreed to replace. */
  readonly replace: boolean;
  readonly author: string;
  /** Where {@link downloadAhead} puts the backup. Only a restore with a record has one. */
  readonly downloaded?: string;
  /** The present files are deleted before the download, which takes their place. */
  readonly deletesFirst?: boolean;
  /** It brings back what a failed restore has deleted, and may use the reserve of free space. */
  readonly isRevert?: boolean;
  /** The dump that is going to be loaded in place of the database's files. */
  readonly dump?: RestoredData["dump"];
};

/** Marks a directory that is still being filled. */
export const partialSuffix = ".partial";

/** Restores a backup to a temporary directory in `parent`. Disposal deletes that. */
export async function download(
  deps: BackupDeps,
  request: RestoreRequest,
  parent: string,
  options: Abortable,
) {
  const { backup, downloaded } = request;
  await using cleanup = new AsyncDisposableStack();
  const { path: root } = cleanup.use(await mkdtempDisposable(join(parent, ".restore-")));
  if (downloaded !== undefined && existsSync(downloaded)) {
    // A move between file systems can be interrupted, and its rest must not count as the backup.
    await rename(downloaded, downloaded + partialSuffix);
    await runProgram(["mv", "--no-target-directory", downloaded + partialSuffix, root], options);
  } else {
    await fetchFiles(deps, request, root, options);
  }
  const layout = await readLayout(backup, root);
  return Object.assign(cleanup.move(), layout, { root });
}

/** Fetches a backup for the next {@link download}, so that its tasks need not stop for that. */
export async function downloadAhead(
  deps: BackupDeps,
  request: RestoreRequest & { readonly downloaded: string },
  options: Abortable,
): Promise<void> {
  const { downloaded } = request;
  if (existsSync(downloaded)) return;
  const partial = downloaded + partialSuffix;
  await removeTree(partial, options);
  await mkdir(partial, { mode: 0o700 });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => removeTree(partial, deps));
  await fetchFiles(deps, request, partial, options);
  await runProgram(["sync", "-f", partial], options);
  await rename(partial, downloaded);
}

async function fetchFiles(
  deps: BackupDeps,
  request: RestoreRequest,
  target: string,
  options: Abortable,
) {
  const directory = dirname(target);
  const { volume, access, backup, replace, downloaded } = request;
  const { repository } = access;
  const { dump } = request;
  // A separate dump that nothing is going to load becomes a file, as any other.
  const separate = dump === undefined && backup.command?.snapshot ? backup.command : undefined;
  // Such a download goes straight into the pool, which no other service writes to.
  const isInPool = !replace && deps.local.isPooled(volume);
  const sizes = { volume, repository, backup, extraBytes: separate?.bytes ?? 0 };
  const keepsFiles = downloaded !== undefined;
  if (!isInPool && !request.deletesFirst)
    await requireRoom(deps, { ...sizes, directory, replace, keepsFiles }, options);
  using watching = new DisposableStack();
  const lowSpace =
    isInPool || request.isRevert
      ? []
      : [watchRoom(deps, directory, { signal: abortOnDispose(watching) })];
  const signal = AbortSignal.any([options.signal, ...lowSpace]);
  const opened = await openRepository(deps, access, options);
  const excluded =
    dump === undefined || hasManifest(backup)
      ? []
      : listDumpedPaths(await opened.listPaths(backup.id, maxMarkerDepth + 1, { signal }), dump);
  await opened.restore(backup.id, target, { signal, excluded });
  if (separate?.snapshot === undefined) return;
  const { parts } = await readLayout(backup, target);
  const part = parts.find((each) => each.target === dirname(separate.dump ?? "")) ?? parts[0];
  assert(part, "a backup with a dump has a volume");
  const file = join(part.path, dumpName);
  await rm(file, { force: true });
  await opened.read(
    separate.snapshot,
    (input) => writeFile(file, input, { flag: "wx", mode: 0o600 }),
    { signal },
  );
  const { uid, gid } = await stat(part.path);
  await chown(file, uid, gid);
}

export async function removeTree(path: string, { signal }: Abortable): Promise<void> {
  await runProgram(["rm", "-rf", "--one-file-system", "--", path], { signal });
}
