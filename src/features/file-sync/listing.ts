// The file listing of a synced path: its format and size limits.

import { z } from "zod";
import { FileSyncError } from "./errors.ts";
import { isInnerPath, joinSubpath } from "./paths.ts";

/**
 * Limit per synced path. Every voter stores the files of each revision that can be rolled back to.
 */
export const maxSyncBytes = 100 * 2 ** 20;
export const maxSyncEntries = 20_000;

const natural = z.int().nonnegative();

/** Has no timestamp, so that another checkout of the same files gives the same listing. */
export const fileEntrySchema = z.object({
  path: z.string().refine(isInnerPath, "must not escape the synced path"),
  kind: z.enum(["file", "directory", "link"]),
  /** The digest of a file, the target of a link; empty for a directory. */
  content: z.string(),
  mode: natural.max(0o7777),
  uid: natural,
  gid: natural,
  /** The location of a file's content. Absent for an empty file. */
  bytes: z.object({ pack: natural, offset: natural, size: natural }).optional(),
});

const listingSchema = z.object({ version: z.literal(1), entries: z.array(fileEntrySchema) });

export type FileEntry = z.infer<typeof fileEntrySchema>;

/** Entries by path. */
export type FileEntries = ReadonlyMap<string, FileEntry>;

export function encodeListing(entries: readonly FileEntry[]): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ version: 1, entries }));
}

export function decodeListing(bytes: Uint8Array): readonly FileEntry[] {
  try {
    return listingSchema.parse(JSON.parse(new TextDecoder().decode(bytes))).entries;
  } catch (cause) {
    const message =
      "This version of Skein cannot read the file listing. Upgrade the node, or deploy again with a matching CLI.";
    throw new FileSyncError("failed", message, { cause });
  }
}

/** Indexes entries by their path in a volume, where they are stored under `within`. */
export function indexEntries(within: string, entries: readonly FileEntry[]): FileEntries {
  const prefixed = entries.map((entry) => ({ ...entry, path: joinSubpath(within, entry.path) }));
  return new Map(prefixed.map((entry) => [entry.path, entry]));
}

/** Returns a directory with the mode and owner that an engine gives a missing one. */
export function defaultDirectory(path: string): FileEntry {
  return { path, kind: "directory", content: "", mode: 0o755, uid: 0, gid: 0 };
}
