// Heuristics that keep a file sync from destroying application data.

import type { FileEntries, FileEntry } from "./listing.ts";

/** Database files may be written through `mmap`, which no file watch reports. */
export function isDatabaseFile(path: string): boolean {
  return /\.(?:db|sqlite3?|mdb|bolt)$/.test(path);
}

/** Whether a folder looks like a fresh clone of a data directory whose content Git ignores. */
export function hasOnlyPlaceholders(entries: Iterable<FileEntry>): boolean {
  return countFiles(entries) === 0;
}

/** Whether fewer than half as many files remain, as in a partial checkout. */
export function isMassDeletion(base: FileEntries, desired: FileEntries): boolean {
  return 2 * countFiles(desired.values()) < countFiles(base.values());
}

/** Files that only make Git keep a directory. */
export const placeholderFilePattern = /(?:^|\/)\.(?:git\w+|keep|empty|placeholder)$/;

function countFiles(entries: Iterable<FileEntry>): number {
  return [...entries].filter(
    ({ kind, path }) => kind !== "directory" && !placeholderFilePattern.test(path),
  ).length;
}
