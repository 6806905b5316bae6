// Restores data in the place of the present files, of which a backup has just been made.

import { existsSync } from "node:fs";
import type { Abortable } from "../../../../lib/index.ts";
import { writeFileInPlaceSync } from "../../../../lib/io/atomic-file.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps, Reporting } from "../backup-deps.ts";
import { restoreVolume } from "../restore-volume.ts";
import { deletionMarkOf, listRoots, type SourcedSubject, type Subject } from "./restore-files.ts";

export async function deleteAndRestore(
  deps: BackupDeps,
  subject: SourcedSubject,
  options: Reporting,
) {
  const { data, source, author } = subject;
  if (source === undefined)
    throw new BackupError(
      "conflict",
      `The data of ${data.volume} is only in backup ${data.savedAs?.id}, which cannot be read now. Check ${data.savedAs?.repository}.`,
    );
  for (const mark of await listMarks(deps, subject, options)) writeFileInPlaceSync(mark, "");
  const request = {
    ...source,
    volume: data.volume,
    author,
    replace: true,
    deletesFirst: true,
    isRevert: subject.restore.phase === "reverting",
    dump: data.dump,
  };
  await restoreVolume(deps, request, options);
}

/** Files that were never deleted must not depend on a repository that may have caused the failure. */
export async function bringBackDeleted(
  deps: BackupDeps,
  subject: SourcedSubject,
  options: Reporting,
) {
  const marks = await listMarks(deps, subject, options);
  // The dump is that of the other backup.
  const data = { ...subject.data, dump: undefined };
  if (marks.some(existsSync)) await deleteAndRestore(deps, { ...subject, data }, options);
}

async function listMarks(deps: BackupDeps, { restore, data }: Subject, options: Abortable) {
  return (await listRoots(deps, data, options)).map((root) => deletionMarkOf(root, restore));
}
