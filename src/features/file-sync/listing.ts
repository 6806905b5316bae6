// The file listing of a synced path: its entries and size limits.

import type { FileEntry } from "./listing-format.ts";
import { joinSubpath } from "./paths.ts";

export type { FileEntry };

/**
 * Limit per synced path. Every voter stores the files of each revision that can be rolled back to.
 */
export const maxSyncBytes = 100 * 2 ** 20;
export const maxSyncEntries = 20_000;

/** Entries by path. */
export type FileEntries = ReadonlyMap<string, FileEntry>;

/** Indexes entries by their path in a volume, where they are stored under `within`. */
export function indexEntries(within: string, entries: readonly FileEntry[]): FileEntries {
  const prefixed = entries.map((entry) => ({ ...entry, path: joinSubpath(within, entry.path) }));
  return new Map(prefixed.map((entry) => [entry.path, entry]));
}

/** Returns a directory with the mode and owner that an engine gives a missing one. */
export function defaultDirectory(path: string): FileEntry {
  return { path, kind: "directory", content: "", mode: 0o755, uid: 0, gid: 0 };
}
