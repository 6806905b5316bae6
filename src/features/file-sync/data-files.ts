// Heuristics that keep a file sync from destroying application data.

import type { Entries, Entry } from "./listing.ts";

/** Database files may be written through `mmap`, which no file watch reports. */
export function isDatabaseFile(path: string): boolean {
  return /\.(?:db|sqlite3?|mdb|bolt)$/.test(path);
}

/** Whether a folder looks like a fresh clone of a data directory whose content Git ignores. */
export function hasOnlyPlaceholders(entries: Iterable<Entry>): boolean {
  return countFiles(entries) === 0;
}

/** Whether fewer than half as many files remain, as in a partial checkout. */
export function isMassDeletion(base: Entries, wanted: Entries): boolean {
  return 2 * countFiles(wanted.values()) < countFiles(base.values());
}

/** Files that only make Git keep a directory. */
export const placeholder = /(?:^|\/)\.(?:git\w+|keep|empty|placeholder)$/;

function countFiles(entries: Iterable<Entry>): number {
  return [...entries].filter(({ kind, path }) => kind !== "directory" && !placeholder.test(path))
    .length;
}
