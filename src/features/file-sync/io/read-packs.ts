// Reads file listings and packed files from the blob store.

import { buffer } from "node:stream/consumers";
import type { BlobRef } from "../../../lib/blob-ref.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { ContentService } from "../../../transport/blobs/index.ts";
import { type FileEntry, FileSyncError } from "../index.ts";
import { decodeListing } from "../listing-format.ts";

export async function readListing(content: ContentService, blob: BlobRef, options: Abortable) {
  return decodeListing(await readBlob(content, blob, options));
}

/** Returns the packs that hold these files and are not on this node yet. */
export function missingPacks(
  content: ContentService,
  packs: readonly BlobRef[],
  files: readonly FileEntry[],
) {
  const needed = new Set(files.map(({ bytes }) => bytes?.pack));
  return packs.filter(({ digest }, index) => needed.has(index) && !content.has(digest));
}

/** Returns a function that reads a file's content, fetching packs on demand. */
export function createPackReader(
  content: ContentService,
  packs: readonly BlobRef[],
  options: Abortable,
) {
  const cache = new Map<BlobRef, Promise<Uint8Array>>();
  return async ({ path, bytes }: FileEntry): Promise<Uint8Array> => {
    if (bytes === undefined) return new Uint8Array();
    const pack = packs[bytes.pack];
    if (pack === undefined || bytes.offset + bytes.size > pack.size) {
      throw new FileSyncError(
        "failed",
        `The content of "${path}" is missing from the uploaded blobs. Deploy again from the project's folder.`,
      );
    }
    if (bytes.size === pack.size) return await readBlob(content, pack, options);
    const all = await cache.getOrInsertComputed(pack, () => readBlob(content, pack, options));
    return all.subarray(bytes.offset, bytes.offset + bytes.size);
  };
}

async function readBlob(
  content: ContentService,
  blob: BlobRef,
  options: Abortable,
): Promise<Uint8Array> {
  await content.fetch(blob, options);
  return await buffer(content.read(blob.digest));
}
