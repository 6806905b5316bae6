// Finds the files of a backup that its dump replaces, and that a restore therefore need not fetch.

import { matchesGlob, posix } from "node:path";
import type { Database } from "../../../../model/state/backups/backup-status.ts";
import type { RestoredData } from "../../../../model/state/backups/restore-record.ts";

/** The files that mark a server's data directory, or the directory of its log. */
export const markers: Readonly<Record<Exclude<Database["type"], "sqlite">, readonly string[]>> = {
  postgres: ["PG_VERSION", "archive_status"],
  mysql: ["ibdata1", "ib_logfile0", "#innodb_redo"],
  mongodb: ["WiredTiger", "WiredTigerLog.*"],
};

/** How far below the root of a volume a marker counts. */
export const maxMarkerDepth = 4;
/** They become arguments of a program. */
const maxSkippedPaths = 1_000;

/** The directories that are in no other of them. */
export function selectOutermost(directories: readonly string[]): ReadonlySet<string> {
  return new Set(
    directories.filter((inner) => !directories.some((outer) => inner.startsWith(`${outer}/`))),
  );
}

/**
 * `paths` are those of a snapshot whose only top-level entry is the volume. The markers stay, so that
 * the directory is still found and emptied.
 */
export function listDumpedPaths(
  paths: readonly string[],
  { type, file }: NonNullable<RestoredData["dump"]>,
): readonly string[] {
  if (type === "sqlite") return [];
  const found = paths
    .filter((path) => path.split("/").length > 2 && path.split("/").length - 2 <= maxMarkerDepth)
    .filter((path) => markers[type].some((name) => matchesGlob(posix.basename(path), name)));
  const directories = selectOutermost(found.map((path) => posix.dirname(path)));
  const [, top = ""] = paths[0]?.split("/") ?? [];
  const needed = [
    ...found.filter((path) => directories.has(posix.dirname(path))),
    `/${top}/${file}`,
  ];
  const isNeeded = (path: string) => needed.some((other) => `${other}/`.startsWith(`${path}/`));
  // restic reads each as a pattern.
  const isLiteral = (path: string) => /^[\w./@#+-]+$/.test(path);
  return paths
    .filter((path) => directories.has(posix.dirname(path)) && !isNeeded(path) && isLiteral(path))
    .slice(0, maxSkippedPaths);
}
