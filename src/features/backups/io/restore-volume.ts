// Fills a volume on this node from a backup.

import { chmod, lstat, mkdtemp, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { backupSpecOf } from "../../../model/state/backups/volume-backups.ts";
import { locationsOfVolume, recordNameOf, storageOf } from "../../../model/state/index.ts";
import { BackupError } from "../errors.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { openRepository, type RepositoryAccess } from "./open-repository.ts";
import { ensureStatus } from "./record-status.ts";
import { findResticProblem } from "./restic.ts";

export type RestoreRequest = {
  /** The volume to fill. */
  readonly volume: string;
  readonly access: RepositoryAccess;
  readonly backup: BackupView;
  /** The volume has data, which the operator has agreed to replace. */
  readonly replace: boolean;
  readonly author: string;
};

/** Holds downloads that are to replace data. Whatever is in it at a start is left from a crash. */
export function stagingPath({ dataDirectory }: BackupDeps): string {
  return join(dataDirectory, "skein-restores");
}

export async function restoreVolume(
  deps: BackupDeps,
  request: RestoreRequest,
  options: Reporting,
): Promise<void> {
  const { volume, access, backup, replace } = request;
  const { signal, report } = options;
  const problem = await findResticProblem(access.repository, options);
  if (problem !== undefined) throw new BackupError("invalid", `On ${deps.local.node}, ${problem}`);
  report({ step: "downloading", volume });
  const filled = replace
    ? await replaceFiles(deps, request, options)
    : await deps.fillVolume(
        toFillRequest(deps, request),
        async (directory, filling) => {
          await using files = await download(deps, request, directory, filling);
          await copyTree(files.path, directory, "--link", filling);
        },
        { signal },
      );
  deps.recordEvent(
    "VolumeRestored",
    volume,
    `${volume} on ${deps.local.node} was restored from backup ${backup.id} of ${backup.volume}.`,
  );
  const state = deps.state.get();
  if (locationsOfVolume(state, volume).some(({ nodeId }) => nodeId === deps.self)) {
    const { repository } = backupSpecOf(state, volume) ?? access;
    // The data is in place. At worst its next backups get another lineage.
    await ensureStatus(deps, { volume, repository, lineage: backup.lineage }, deps).catch(
      (error: unknown) =>
        deps.logger.warn(
          { volume, error: messageOf(error) },
          "cannot record the lineage of a restored volume",
        ),
    );
  }
  report({ ...filled, step: "done", volume });
}

/** A copy under a new name belongs to the namespace of its source. */
function toFillRequest({ state }: BackupDeps, { volume, backup, replace, author }: RestoreRequest) {
  const { namespace } = storageOf(state.get()).get(recordNameOf(state.get(), backup.volume)) ?? {};
  return { volume, purpose: "restored", replace, namespace, author };
}

/** The tasks keep running, and the present data stays, until the whole backup is here and verified. */
async function replaceFiles(
  deps: BackupDeps,
  request: RestoreRequest,
  { signal, report }: Reporting,
) {
  const { volume } = request;
  createDirectorySync(stagingPath(deps));
  await using files = await download(deps, request, stagingPath(deps), { signal });
  const sizeBytes =
    1024 * Number.parseInt(await runProgram(["du", "-sk", files.path], { signal }), 10);
  report({ step: "replacing", volume });
  const copy = (directory: string, filling: Abortable) =>
    copyTree(files.path, directory, "--reflink=auto", filling);
  // This cannot be undone, so it continues if the client disconnects.
  return await deps.fillVolume({ ...toFillRequest(deps, request), sizeBytes }, copy, deps);
}

/** Restores the volume's root to a temporary directory in `parent`. Disposal deletes that. */
async function download(
  deps: BackupDeps,
  { access, backup }: RestoreRequest,
  parent: string,
  options: Abortable,
) {
  const repository = await openRepository(deps, access, options);
  await using cleanup = new AsyncDisposableStack();
  const target = await mkdtemp(join(parent, ".restore-"));
  cleanup.defer(() => rm(target, { recursive: true, force: true }));
  await repository.restore(backup.id, target, options);
  const [name = "", ...others] = await readdir(target);
  const path = join(target, name);
  if (name === "" || others.length > 0 || !(await lstat(path)).isDirectory())
    throw new BackupError("invalid", `Backup ${backup.id} does not hold a volume. Choose another.`);
  return Object.assign(cleanup.move(), { path });
}

/** Also gives `to` the attributes of `from`. */
async function copyTree(from: string, to: string, method: string, options: Abortable) {
  // Directories would inherit, and keep, a setgid bit of the former root.
  await chmod(to, 0o700);
  await runProgram(["cp", "--archive", "--preserve=xattr", method, `${from}/.`, to], options);
}
