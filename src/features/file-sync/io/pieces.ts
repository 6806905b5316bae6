// Reads file listings and packed files from the blob store.

import { buffer } from "node:stream/consumers";
import type { Abortable } from "../../../lib/index.ts";
import type { Piece } from "../../../lib/piece.ts";
import type { Content } from "../../../transport/blobs/index.ts";
import { DeliveryError, decodeListing, type Entry } from "../index.ts";

export async function readListing(content: Content, piece: Piece, wanted: Abortable) {
  return decodeListing(await readPiece(content, piece, wanted));
}

/** Returns the packs that hold these files and are not on this node yet. */
export function missingPacks(content: Content, packs: readonly Piece[], files: readonly Entry[]) {
  const needed = new Set(files.map(({ bytes }) => bytes?.pack));
  return packs.filter(({ digest }, index) => needed.has(index) && !content.has(digest));
}

/** Returns a function that reads a file's content, fetching packs on demand. */
export function packReader(content: Content, packs: readonly Piece[], wanted: Abortable) {
  const read = new Map<Piece, Promise<Uint8Array>>();
  return async ({ path, bytes }: Entry): Promise<Uint8Array> => {
    if (bytes === undefined) return new Uint8Array();
    const pack = packs[bytes.pack];
    if (pack === undefined || bytes.offset + bytes.size > pack.size) {
      throw new DeliveryError(
        "failed",
        `The content of "${path}" is missing from the uploaded blobs.`,
      );
    }
    if (bytes.size === pack.size) return await readPiece(content, pack, wanted);
    const all = await read.getOrInsertComputed(pack, () => readPiece(content, pack, wanted));
    return all.subarray(bytes.offset, bytes.offset + bytes.size);
  };
}

async function readPiece(content: Content, piece: Piece, wanted: Abortable): Promise<Uint8Array> {
  await content.fetch(piece, wanted);
  return await buffer(content.read(piece.digest));
}
