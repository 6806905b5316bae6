import { createHash, randomUUID } from "node:crypto";
import { createReadStream, existsSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { type BlobRef, type Bytes, digestSchema } from "../../../lib/blob-ref.ts";
import { codeOf } from "../../../lib/index.ts";
import { commitAtomic, createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { recordBulkTransfer } from "../../../lib/io/heap-growth.ts";
import { openFile } from "../../../lib/io/open-file.ts";
import type { BlobStore } from "../blob-store.ts";
import { ContentError } from "../errors.ts";
import { freeSpaceCheckBytes, requireFreeSpace } from "./free-space.ts";

const chunkBytes = 2 ** 19;

type WriteOptions = { readonly expected?: BlobRef; readonly signal: AbortSignal };

/** Opens a blob store with one file per blob, named by digest. Partial downloads end in `.part`. */
export async function openFileBlobStore(directory: string): Promise<BlobStore> {
  createDirectorySync(directory);
  const names = await readdir(directory);
  for (const name of names) if (name.endsWith(".new")) await rm(join(directory, name));
  return new FileBlobStore(directory, names);
}

class FileBlobStore implements BlobStore {
  readonly #directory: string;
  readonly #stored = new Set<string>();
  readonly #partial = new Set<string>();
  /** Removals in progress. A new copy waits for them, or it would be deleted too. */
  readonly #removals = new Map<string, Promise<unknown>>();

  constructor(directory: string, names: readonly string[]) {
    this.#directory = directory;
    for (const name of names) {
      const [, hex, part] = /^([0-9a-f]{64})(\.part)?$/.exec(name) ?? [];
      if (hex !== undefined) (part ? this.#partial : this.#stored).add(`sha256:${hex}`);
    }
  }

  has(digest: string): boolean {
    // A file that was deleted from outside has to be fetched or uploaded again.
    return this.#stored.has(digest) && existsSync(this.#pathOf(digest));
  }

  digests(): readonly string[] {
    return [...this.#stored.union(this.#partial)];
  }

  async put(bytes: Bytes, options: WriteOptions): Promise<BlobRef> {
    const path = join(this.#directory, `${randomUUID()}.new`);
    try {
      return await this.#complete(path, () => bytes, options);
    } catch (error) {
      await rm(path, { force: true });
      throw error;
    }
  }

  async resume(
    blob: BlobRef,
    rest: (offset: number) => Bytes,
    { signal }: WriteOptions,
  ): Promise<void> {
    const path = `${this.#pathOf(blob.digest)}.part`;
    await this.#removals.get(blob.digest);
    this.#partial.add(blob.digest);
    try {
      await this.#complete(path, rest, { expected: blob, signal });
      this.#partial.delete(blob.digest);
    } catch (error) {
      if (codeOf(error) === "invalid") await rm(path, { force: true });
      throw error;
    }
  }

  async *read(digest: string): AsyncIterable<Uint8Array> {
    const hash = createHash("sha256");
    for await (const chunk of this.readFrom(digest, 0)) {
      hash.update(chunk);
      yield chunk;
    }
    if (`sha256:${hash.digest("hex")}` === digest) return;
    await this.remove(digest);
    const message = `${this.#pathOf(digest)} was corrupt and has been removed. Check the disk and try again.`;
    throw new ContentError("invalid", message);
  }

  async *readFrom(digest: string, start: number): AsyncIterable<Uint8Array> {
    try {
      const chunks = createReadStream(this.#pathOf(digest), { start, highWaterMark: chunkBytes });
      for await (const chunk of chunks) {
        recordBulkTransfer(chunk.byteLength);
        yield chunk;
      }
    } catch (cause) {
      if (codeOf(cause) !== "ENOENT") throw cause;
      this.#stored.delete(digest);
      throw new ContentError(
        "not_found",
        `This node does not have ${digest}. Upload it again, or use another node.`,
        { cause },
      );
    }
  }

  async remove(digest: string): Promise<void> {
    const path = this.#pathOf(digest);
    this.#stored.delete(digest);
    this.#partial.delete(digest);
    await this.#removals.getOrInsertComputed(digest, () =>
      Promise.all([path, `${path}.part`].map((each) => rm(each, { force: true }))).finally(() =>
        this.#removals.delete(digest),
      ),
    );
  }

  /** Appends the remaining bytes to a file, verifies it and commits it as a blob. */
  async #complete(
    path: string,
    rest: (offset: number) => Bytes,
    { expected, signal }: WriteOptions,
  ): Promise<BlobRef> {
    if (!existsSync(this.#directory)) createDirectorySync(this.#directory);
    await using file = await openFile(path, "a", 0o600);
    let { size } = await file.stat();
    const hash = createHash("sha256");
    const existing = size > 0 ? createReadStream(path, { highWaterMark: chunkBytes, signal }) : [];
    for await (const chunk of existing) hash.update(chunk);
    await requireFreeSpace(this.#directory, (expected?.size ?? 0) - size);
    let checkedAt = size;
    let flushed = Promise.resolve();
    for await (const chunk of rest(size)) {
      signal.throwIfAborted();
      size += chunk.byteLength;
      recordBulkTransfer(chunk.byteLength);
      if (size > (expected?.size ?? size)) break;
      const written = file.appendFile(chunk);
      hash.update(chunk);
      await written;
      if (size - checkedAt < freeSpaceCheckBytes) continue;
      checkedAt = size;
      // Flush regularly: syncing gigabytes at once would stall the Raft log's writes.
      await Promise.all([requireFreeSpace(this.#directory), flushed]);
      // Keep receiving during the sync. A failure surfaces when it is awaited.
      flushed = file.datasync();
      flushed.catch(() => undefined);
    }
    await flushed;
    const blob = { digest: `sha256:${hash.digest("hex")}`, size };
    if (expected !== undefined) requireMatch(blob, expected);
    await this.#commit(path, blob.digest);
    return blob;
  }

  async #commit(path: string, digest: string): Promise<void> {
    await this.#removals.get(digest);
    await commitAtomic(path, this.#pathOf(digest));
    this.#stored.add(digest);
  }

  #pathOf(digest: string): string {
    return join(this.#directory, digestSchema.parse(digest).slice("sha256:".length));
  }
}

function requireMatch(blob: BlobRef, { digest, size }: BlobRef): void {
  if (blob.digest === digest && blob.size === size) return;
  const message = `The data received for ${digest} does not match its digest: it changed while being read, or is corrupt. Try again.`;
  throw new ContentError("invalid", message);
}
