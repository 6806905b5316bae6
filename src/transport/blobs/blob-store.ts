import type { BlobRef, Bytes } from "../../lib/blob-ref.ts";
import type { Abortable } from "../../lib/index.ts";

/** One node's blob storage. A blob is either complete and durable, or absent. */
export interface BlobStore {
  has(digest: string): boolean;
  /** Lists all digests, including those of partial downloads. */
  digests(): readonly string[];
  /** @throws ContentError `too_large`, or `invalid` if the bytes do not match `expected`. */
  put(bytes: Bytes, options: Abortable & { readonly expected?: BlobRef }): Promise<BlobRef>;
  /**
   * Like `put`, but keeps partial data if `rest` fails, and resumes from it on the next call. Only
   * one call per blob may run at a time.
   */
  resume(blob: BlobRef, rest: (offset: number) => Bytes, options: Abortable): Promise<void>;
  /**
   * @throws ContentError `not_found`, or `invalid` at the end of a corrupt blob, which is removed.
   */
  read(digest: string): AsyncIterable<Uint8Array>;
  /** Reads without verifying. The caller has the earlier bytes and verifies the whole blob. */
  readFrom(digest: string, offset: number): AsyncIterable<Uint8Array>;
  remove(digest: string): Promise<void>;
}
