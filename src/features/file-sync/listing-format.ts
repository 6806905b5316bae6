// The stored format of a file listing. It is separate, so that a deploy can start without zod.

import { z } from "zod";
import { FileSyncError } from "./errors.ts";
import { isInnerPath } from "./paths.ts";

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
