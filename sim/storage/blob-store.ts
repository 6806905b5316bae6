import { hash } from "node:crypto";
import type { Bytes } from "../../src/lib/blob-ref.ts";
import type { BlobStore } from "../../src/transport/blobs/blob-store.ts";
import { ContentError } from "../../src/transport/blobs/errors.ts";

/** Creates an in-memory blob store for the archives of copies and imports. */
export function createMemoryBlobStore(): BlobStore {
  const blobs = new Map<string, Buffer>();
  async function put(bytes: Bytes) {
    const all = Buffer.concat(await Array.fromAsync(bytes));
    const digest = `sha256:${hash("sha256", all)}`;
    blobs.set(digest, all);
    return { digest, size: all.length };
  }
  async function* read(digest: string, offset = 0) {
    const bytes = blobs.get(digest);
    if (bytes === undefined) throw new ContentError("not_found", `There is no blob ${digest}.`);
    yield bytes.subarray(offset);
  }
  return {
    put,
    read,
    readFrom: read,
    has: (digest) => blobs.has(digest),
    digests: () => [...blobs.keys()],
    resume: async (_blob, rest) => void (await put(rest(0))),
    remove: async (digest) => void blobs.delete(digest),
  };
}
