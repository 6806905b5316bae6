import { readFileSync } from "node:fs";
import type { Piece } from "../../../lib/piece.ts";
import { type Entry, encodeListing } from "../listing.ts";
import { below } from "../paths.ts";
import { digestOf } from "./digest.ts";
import type { LocalEntry } from "./local-files.ts";

/** From this size on a file is a pack by itself, and is not sent again for a change of another. */
const largeBytes = 2 ** 20;
/** Small files that make up less than this are one pack. */
const littleBytes = 2 ** 16;

export type LoadedPiece = Piece & { readonly bytes: Uint8Array };

/**
 * Reads the files, and gives their listing and then their packs. Small files are dealt out to
 * sixteen packs by their paths: thousands take a few requests, the spec can name all pieces, and a
 * change leaves most of them as they are.
 */
export function makeParcel(real: string, files: readonly LocalEntry[]): readonly LoadedPiece[] {
  const smallBytes = files.reduce((sum, { size }) => sum + (size < largeBytes ? size : 0), 0);
  const packs = new Map<string, { index: number; size: number; parts: Uint8Array[] }>();
  const entries = files.map(({ size, ...entry }): Entry => {
    if (entry.kind !== "file") return entry;
    if (size === 0) return { ...entry, content: digestOf("") };
    const read = readFileSync(below(real, entry.path));
    const shared = smallBytes < littleBytes ? "" : digestOf(entry.path).slice(-1);
    const key = size < largeBytes ? shared : `/${entry.path}`;
    const pack = packs.getOrInsert(key, { index: packs.size, size: 0, parts: [] });
    const bytes = { pack: pack.index, offset: pack.size, size: read.length };
    pack.parts.push(read);
    pack.size += read.length;
    return { ...entry, content: digestOf(read), bytes };
  });
  const all = [encodeListing(entries), ...packs.values().map(({ parts }) => Buffer.concat(parts))];
  return all.map((bytes) => ({ digest: digestOf(bytes), size: bytes.length, bytes }));
}
