// Packs local files into content-addressed blobs.

import { readFileSync } from "node:fs";
import { digestContent } from "../../../features/file-sync/io/digest.ts";
import { encodeListing, type FileEntry } from "../../../features/file-sync/listing-format.ts";
import { joinSubpath } from "../../../features/file-sync/paths.ts";
import type { BlobRef } from "../../../lib/blob-ref.ts";
import type { LocalEntry } from "./local-files.ts";

/** A file of at least this size gets its own pack, so changes to other files do not resend it. */
const largeFileBytes = 2 ** 20;
/** Small files share a single pack if their total size is below this. */
const singlePackBytes = 2 ** 16;

export type LoadedBlob = BlobRef & { readonly bytes: Uint8Array };

/**
 * Reads the files and returns their listing, followed by their packs. Small files are hashed by
 * path into 16 packs: thousands need only a few requests, the spec can list every blob, and a
 * change leaves most packs intact.
 */
export function packFiles(real: string, files: readonly LocalEntry[]): readonly LoadedBlob[] {
  const smallBytes = files.reduce((sum, { size }) => sum + (size < largeFileBytes ? size : 0), 0);
  const packs = new Map<string, { index: number; size: number; parts: Uint8Array[] }>();
  const entries = files.map(({ size, ...entry }): FileEntry => {
    if (entry.kind !== "file") return entry;
    if (size === 0) return { ...entry, content: digestContent("") };
    const read = readFileSync(joinSubpath(real, entry.path));
    const bucket = smallBytes < singlePackBytes ? "" : digestContent(entry.path).slice(-1);
    const key = size < largeFileBytes ? bucket : `/${entry.path}`;
    const pack = packs.getOrInsert(key, { index: packs.size, size: 0, parts: [] });
    const bytes = { pack: pack.index, offset: pack.size, size: read.length };
    pack.parts.push(read);
    pack.size += read.length;
    return { ...entry, content: digestContent(read), bytes };
  });
  const all = [encodeListing(entries), ...packs.values().map(({ parts }) => Buffer.concat(parts))];
  return all.map((bytes) => ({ digest: digestContent(bytes), size: bytes.length, bytes }));
}
