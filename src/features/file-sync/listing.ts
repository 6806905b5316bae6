import { z } from "zod";
import { DeliveryError } from "./errors.ts";
import { below, isInnerPath } from "./paths.ts";

/** Of one path of a manifest. Every voter keeps it, for each revision that can be brought back. */
export const maxDeliveryBytes = 100 * 2 ** 20;
export const maxDeliveryEntries = 20_000;

const natural = z.int().nonnegative();

/** It has no time, so that another checkout of the same files is the same delivery. */
export const entrySchema = z.object({
  path: z.string().refine(isInnerPath, "must not lead out of the delivery"),
  kind: z.enum(["file", "directory", "link"]),
  /** The digest of a file, the target of a link; empty for a directory. */
  content: z.string(),
  mode: natural.max(0o7777),
  uid: natural,
  gid: natural,
  /** Where the bytes of a file are, unless it is empty. */
  bytes: z.object({ pack: natural, offset: natural, size: natural }).optional(),
});

const listingSchema = z.object({ version: z.literal(1), entries: z.array(entrySchema) });

export type Entry = z.infer<typeof entrySchema>;

/** By path. */
export type Entries = ReadonlyMap<string, Entry>;

export function encodeListing(entries: readonly Entry[]): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ version: 1, entries }));
}

export function decodeListing(bytes: Uint8Array): readonly Entry[] {
  try {
    return listingSchema.parse(JSON.parse(new TextDecoder().decode(bytes))).entries;
  } catch (cause) {
    const message = "The list of its files is not one that this version of Skein reads.";
    throw new DeliveryError("failed", message, { cause });
  }
}

/** With the paths that they have in a volume where they lie at `within`. */
export function placedAt(within: string, entries: readonly Entry[]): Entries {
  const placed = entries.map((entry) => ({ ...entry, path: below(within, entry.path) }));
  return new Map(placed.map((entry) => [entry.path, entry]));
}

/** As an engine makes one that is missing. */
export function plainDirectory(path: string): Entry {
  return { path, kind: "directory", content: "", mode: 0o755, uid: 0, gid: 0 };
}
