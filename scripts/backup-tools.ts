// The programs beyond Debian's that the tests of off-site backups use.

import { realpathSync } from "node:fs";
import { findProgram } from "../src/lib/io/find-program.ts";

export const backupToolsPrefix = "/var/cache/skein-test/backups";

/** Every version of a program that is on the PATH, or that `setup:test` installed. */
export function findBackupTools(name: "restic" | "weed"): readonly string[] {
  const folders = [...(process.env["PATH"] ?? "").split(":"), `${backupToolsPrefix}/bin`];
  const paths = folders.flatMap((folder) => findProgram(name, folder) ?? []);
  return [...new Set(paths.map((path) => realpathSync(path)))];
}

/** The conda-forge packages of an S3 server and a current restic. */
export function findMissingBackupPackages(): string[] {
  return findBackupTools("weed").length > 0 ? [] : ["seaweedfs=4.18", "restic>=0.18"];
}
