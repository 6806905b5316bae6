import type { Abortable } from "../../lib/index.ts";
import type { Bytes, Piece } from "../../lib/piece.ts";

/** The pieces of one machine. One is there whole and on the disk, or not at all. */
export interface PieceStore {
  has(digest: string): boolean;
  /** Also of those that are only begun. */
  digests(): readonly string[];
  /** @throws ContentError `invalid` where it is not what was expected, `too_large`. */
  put(bytes: Bytes, options: Abortable & { readonly expected?: Piece }): Promise<Piece>;
  /**
   * As `put`, but what has come is kept when `rest` fails, and the next call asks from there on.
   * One call at a time for a piece.
   */
  resume(piece: Piece, rest: (offset: number) => Bytes, options: Abortable): Promise<void>;
  /** @throws ContentError `not_found`; at its end `invalid`, for a damaged one, which is removed. */
  read(digest: string): AsyncIterable<Uint8Array>;
  /** Unchecked: for a reader who has the beginning, and checks the whole. */
  readFrom(digest: string, offset: number): AsyncIterable<Uint8Array>;
  remove(digest: string): Promise<void>;
}
