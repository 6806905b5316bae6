// The programs beyond Debian's that the tests of off-site backups use.

import { existsSync, realpathSync } from "node:fs";
import { resolve } from "node:path";

export const backupToolsPrefix = "/var/cache/skein-test/backups";

/** Every version of a program that is on the PATH, or that `setup:test` installed. */
export function findBackupTools(name: "restic" | "weed"): readonly string[] {
  const folders = [...(process.env["PATH"] ?? "").split(":"), `${backupToolsPrefix}/bin`];
  const paths = folders.map((folder) => resolve(folder, name)).filter((path) => existsSync(path));
  return [...new Set(paths.map((path) => realpathSync(path)))];
}

/** The conda-forge packages of an S3 server and a current restic. */
export function findMissingBackupPackages(): string[] {
  return findBackupTools("weed").length > 0 ? [] : ["seaweedfs=4.18", "restic>=0.18"];
}
