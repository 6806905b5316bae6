// The programs beyond Debian's that the tests of off-site backups use.

import { findProgram } from "../src/lib/io/find-program.ts";
import { hasVersionedTools, versionEnds, versionedToolPath } from "./versioned-tools.ts";

export const backupToolsPrefix = "/var/cache/skein-test/backups";

/** The oldest and the newest supported restic, or else the one on the PATH, if any. */
export function findResticPrograms(): readonly string[] {
  if (versionEnds.every(hasVersionedTools))
    return versionEnds.map((end) => versionedToolPath(end, "restic"));
  const installed = findProgram("restic");
  return installed === undefined ? [] : [installed];
}

/** SeaweedFS, from the PATH or from `setup:test`. */
export function findS3Server(): string | undefined {
  return findProgram("weed", `${process.env["PATH"]}:${backupToolsPrefix}/bin`);
}

export function findMissingBackupPackages(): string[] {
  return findS3Server() === undefined ? ["seaweedfs=4.18"] : [];
}
