// The file listing of a synced path: its format and size limits.

import { z } from "zod";
import { DeliveryError } from "./errors.ts";
import { below, isInnerPath } from "./paths.ts";

/**
 * Limit per synced path. Every voter stores the files of each revision that can be rolled back to.
 */
export const maxDeliveryBytes = 100 * 2 ** 20;
export const maxDeliveryEntries = 20_000;

const natural = z.int().nonnegative();

/** Has no timestamp, so that another checkout of the same files gives the same listing. */
export const entrySchema = z.object({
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

const listingSchema = z.object({ version: z.literal(1), entries: z.array(entrySchema) });

export type Entry = z.infer<typeof entrySchema>;

/** Entries by path. */
export type Entries = ReadonlyMap<string, Entry>;

export function encodeListing(entries: readonly Entry[]): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ version: 1, entries }));
}

export function decodeListing(bytes: Uint8Array): readonly Entry[] {
  try {
    return listingSchema.parse(JSON.parse(new TextDecoder().decode(bytes))).entries;
  } catch (cause) {
    const message = "This version of Skein cannot read the file listing.";
    throw new DeliveryError("failed", message, { cause });
  }
}

/** Indexes entries by their path in a volume, where they are stored under `within`. */
export function placedAt(within: string, entries: readonly Entry[]): Entries {
  const placed = entries.map((entry) => ({ ...entry, path: below(within, entry.path) }));
  return new Map(placed.map((entry) => [entry.path, entry]));
}

/** Returns a directory with the mode and owner that an engine gives a missing one. */
export function plainDirectory(path: string): Entry {
  return { path, kind: "directory", content: "", mode: 0o755, uid: 0, gid: 0 };
}
