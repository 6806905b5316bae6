// What an upgrade of PostgreSQL does to the files of its volume.

import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { commitAtomic } from "../../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { savedRulesName } from "../../../../model/state/backups/database-tools/postgres-upgrade.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { keepFiles } from "../databases/kept-files.ts";
import { findDataDirectories } from "../databases/load-dump.ts";
import { findScratchPath, listRoots, type Subject } from "../databases/restore-files.ts";

const marker = "PG_VERSION";

/** Undefined if the daemon cannot see the volume. */
export async function findVolumeFiles(deps: BackupDeps, { data }: Subject, options: Abortable) {
  const [root] = await listRoots(deps, data, options);
  if (root === undefined) return undefined;
  const directories = [...(await findDataDirectories(root.path, "postgres", options))];
  return { root: root.path, directories };
}

/** @throws BackupError unless the step `dump` has left the dump on this node. */
async function requireDump(deps: BackupDeps, subject: Subject, options: Abortable): Promise<void> {
  if (existsSync(await findScratchPath(deps, subject, "dump", options))) return;
  throw new BackupError(
    "conflict",
    `${deps.local.node} does not have the dump of ${subject.data.service}.`,
  );
}

/** Keeps the old files, and empties the data directory. The other files of the volume stay. */
export async function clearDataDirectory(deps: BackupDeps, subject: Subject, options: Abortable) {
  await requireDump(deps, subject, options);
  await keepFiles(deps, subject, options);
  const files = await findVolumeFiles(deps, subject, options);
  if (files === undefined)
    throw new BackupError("conflict", `${deps.local.node} has no ${subject.data.volume}.`);
  for (const directory of files.directories) {
    // The marker goes last, so that a repeated step still finds the directory.
    const others = ["-mindepth", "1", "-maxdepth", "1", "!", "-name", marker];
    await runProgram(
      ["find", "-H", directory, ...others, "-exec", "rm", "-rf", "{}", "+"],
      options,
    );
    await runProgram(["rm", "-f", join(directory, marker)], options);
  }
  // A write to a file that is linked with a kept one would change both.
  const copy =
    'for file; do cp -a --reflink=auto --remove-destination "$file" "$file.skein-copy" && mv -fT "$file.skein-copy" "$file" || exit; done';
  const linked = ["-type", "f", "-links", "+1", "-exec", "sh", "-c", copy, "sh", "{}", "+"];
  await runProgram(["find", "-H", files.root, ...linked], options);
  await runProgram(["sync", "-f", files.root], options);
}

/** Puts the real `pg_hba.conf` in place of the one that keeps clients out. */
export async function removeFence(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { directories = [] } = (await findVolumeFiles(deps, subject, options)) ?? {};
  for (const directory of directories) {
    const saved = join(directory, savedRulesName);
    if (!existsSync(saved)) continue;
    await commitAtomic(saved, join(directory, "pg_hba.conf"));
    // A rename does nothing if both are still links to one file.
    await rm(saved, { force: true });
  }
}
