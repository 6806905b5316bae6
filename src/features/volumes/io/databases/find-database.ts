// Recognizes the files of a database, which a backup cannot read safely while they change.

import { constants, type Dirent } from "node:fs";
import { opendir } from "node:fs/promises";
import { basename, join, relative } from "node:path";
import {
  normalizeTarPath,
  verifyTarComplete,
} from "../../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { openFile } from "../../../../lib/io/open-file.ts";
import type { Database } from "../../../../model/state/backups/backup-status.ts";

export const typesByFileName: ReadonlyMap<string, Database["type"]> = new Map([
  ["PG_VERSION", "postgres"],
  ["ibdata1", "mysql"],
  ["WiredTiger", "mongodb"],
]);
const sqliteHeader = Buffer.from("SQLite format 3\0");
/** SQLite files have any name, but these are worth opening even among many others. */
export const likelySqliteName = /\.(?:db|sqlite)3?$/i;

/** A volume may have millions of files, and a database is near its root. */
export const maxDirectories = 1_000;
const maxEntriesPerDirectory = 2_000;
const maxOtherFilesOpened = 2_000;

/**
 * Searches breadth first, and follows no link. Files that vanish meanwhile are skipped. Servers
 * come first in the result.
 */
export async function findDatabases(
  root: string,
  { signal }: Abortable,
): Promise<readonly Database[]> {
  const directories = [root];
  const servers: Database[] = [];
  const sqliteFiles: Database[] = [];
  let otherFilesOpened = 0;
  for (const directory of directories) {
    signal.throwIfAborted();
    const entries = await listEntries(directory);
    // The root is a file if a single one is mounted.
    if (entries === undefined && (await hasSqliteHeader(directory)))
      return [{ type: "sqlite", file: basename(directory) }];
    const files = (entries ?? []).filter((entry) => entry.isFile()).map(({ name }) => name);
    const pathOf = (name: string) => relative(root, join(directory, name));
    const [name, type] = typesByFileName.entries().find(([name]) => files.includes(name)) ?? [];
    if (name && type) {
      servers.push({ type, file: pathOf(name) });
      continue;
    }
    for (const name of files.sort()) {
      if (!likelySqliteName.test(name)) {
        if (otherFilesOpened >= maxOtherFilesOpened) continue;
        otherFilesOpened += 1;
      }
      if (await hasSqliteHeader(join(directory, name)))
        sqliteFiles.push({ type: "sqlite", file: pathOf(name) });
    }
    for (const entry of entries ?? [])
      if (entry.isDirectory() && directories.length < maxDirectories)
        directories.push(join(directory, entry.name));
  }
  return [...servers, ...sqliteFiles];
}

/** Passes an archive on unchanged, and reports the databases in it. */
export function watchForDatabases(
  archive: AsyncIterable<Uint8Array>,
  onFound: (database: Database) => void,
): AsyncIterable<Uint8Array> {
  return verifyTarComplete(archive, ({ path }) => {
    let start = Buffer.alloc(0);
    return {
      write: (chunk) => {
        if (start.length < sqliteHeader.length)
          start = Buffer.concat([start, chunk.subarray(0, sqliteHeader.length - start.length)]);
      },
      end: () => {
        const type = start.equals(sqliteHeader) ? "sqlite" : typesByFileName.get(basename(path));
        if (type) onFound({ type, file: normalizeTarPath(path) });
      },
    };
  });
}

async function listEntries(directory: string): Promise<readonly Dirent[] | undefined> {
  const entries: Dirent[] = [];
  try {
    for await (const entry of await opendir(directory))
      if (entries.push(entry) === maxEntriesPerDirectory) break;
    return entries;
  } catch {
    return undefined;
  }
}

export async function hasSqliteHeader(path: string | Buffer): Promise<boolean> {
  try {
    // A task could have replaced the file with a link or a pipe.
    await using file = await openFile(
      path,
      constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
    );
    const { buffer } = await file.read({ buffer: Buffer.alloc(sqliteHeader.length), position: 0 });
    return buffer.equals(sqliteHeader);
  } catch {
    return false;
  }
}
