import { createHash, randomUUID } from "node:crypto";
import { createReadStream, existsSync } from "node:fs";
import { open, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { codeOf } from "../../../lib/index.ts";
import { commitAtomic, createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { type BlobRef, type Bytes, digestSchema } from "../../../lib/piece.ts";
import { ContentError } from "../errors.ts";
import type { PieceStore } from "../piece-store.ts";
import { lookForRoomEveryBytes, requireRoom } from "./disk-room.ts";
import { noteMoved } from "./heap-room.ts";

const chunkBytes = 2 ** 19;

type Writing = { readonly expected?: BlobRef; readonly signal: AbortSignal };

/** Opens a blob store with one file per blob, named by digest. Partial downloads end in `.part`. */
export async function openFileStore(directory: string): Promise<PieceStore> {
  createDirectorySync(directory);
  const names = await readdir(directory);
  for (const name of names) if (name.endsWith(".new")) await rm(join(directory, name));
  return new FileStore(directory, names);
}

class FileStore implements PieceStore {
  readonly #directory: string;
  readonly #whole = new Set<string>();
  readonly #begun = new Set<string>();
  /** Removals in progress. A new copy waits for them, or it would be deleted too. */
  readonly #removals = new Map<string, Promise<unknown>>();

  constructor(directory: string, names: readonly string[]) {
    this.#directory = directory;
    for (const name of names) {
      const [, hex, part] = /^([0-9a-f]{64})(\.part)?$/.exec(name) ?? [];
      if (hex !== undefined) (part ? this.#begun : this.#whole).add(`sha256:${hex}`);
    }
  }

  has(digest: string): boolean {
    // A file that was deleted from outside has to be fetched or uploaded again.
    return this.#whole.has(digest) && existsSync(this.#pathOf(digest));
  }

  digests(): readonly string[] {
    return [...this.#whole.union(this.#begun)];
  }

  async put(bytes: Bytes, options: Writing): Promise<BlobRef> {
    const path = join(this.#directory, `${randomUUID()}.new`);
    try {
      return await this.#complete(path, () => bytes, options);
    } catch (error) {
      await rm(path, { force: true });
      throw error;
    }
  }

  async resume(
    piece: BlobRef,
    rest: (offset: number) => Bytes,
    { signal }: Writing,
  ): Promise<void> {
    const path = `${this.#pathOf(piece.digest)}.part`;
    await this.#removals.get(piece.digest);
    this.#begun.add(piece.digest);
    try {
      await this.#complete(path, rest, { expected: piece, signal });
      this.#begun.delete(piece.digest);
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
    const what = `${this.#pathOf(digest)} was corrupt and has been removed. Check the disk and try again.`;
    throw new ContentError("invalid", what);
  }

  async *readFrom(digest: string, start: number): AsyncIterable<Uint8Array> {
    try {
      const chunks = createReadStream(this.#pathOf(digest), { start, highWaterMark: chunkBytes });
      for await (const chunk of chunks) {
        noteMoved(chunk.byteLength);
        yield chunk;
      }
    } catch (cause) {
      if (codeOf(cause) !== "ENOENT") throw cause;
      this.#whole.delete(digest);
      throw new ContentError("not_found", `This node does not have ${digest}.`, { cause });
    }
  }

  async remove(digest: string): Promise<void> {
    const path = this.#pathOf(digest);
    this.#whole.delete(digest);
    this.#begun.delete(digest);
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
    { expected, signal }: Writing,
  ): Promise<BlobRef> {
    if (!existsSync(this.#directory)) createDirectorySync(this.#directory);
    await using file = await open(path, "a", 0o600);
    let { size } = await file.stat();
    const hash = createHash("sha256");
    const before = size > 0 ? createReadStream(path, { highWaterMark: chunkBytes, signal }) : [];
    for await (const chunk of before) hash.update(chunk);
    await requireRoom(this.#directory, (expected?.size ?? 0) - size);
    let lookedAt = size;
    let flushed = Promise.resolve();
    for await (const chunk of rest(size)) {
      signal.throwIfAborted();
      size += chunk.byteLength;
      noteMoved(chunk.byteLength);
      if (size > (expected?.size ?? size)) break;
      const written = file.appendFile(chunk);
      hash.update(chunk);
      await written;
      if (size - lookedAt < lookForRoomEveryBytes) continue;
      lookedAt = size;
      // Flush regularly: syncing gigabytes at once would stall the Raft log's writes.
      await Promise.all([requireRoom(this.#directory), flushed]);
      // Keep receiving during the sync. A failure surfaces when it is awaited.
      flushed = file.datasync();
      flushed.catch(() => undefined);
    }
    await flushed;
    const piece = { digest: `sha256:${hash.digest("hex")}`, size };
    if (expected !== undefined) requireSame(piece, expected);
    await this.#enter(path, piece.digest);
    return piece;
  }

  async #enter(path: string, digest: string): Promise<void> {
    await this.#removals.get(digest);
    await commitAtomic(path, this.#pathOf(digest));
    this.#whole.add(digest);
  }

  #pathOf(digest: string): string {
    return join(this.#directory, digestSchema.parse(digest).slice("sha256:".length));
  }
}

function requireSame(piece: BlobRef, { digest, size }: BlobRef): void {
  if (piece.digest === digest && piece.size === size) return;
  const what = `The data received for ${digest} does not match its digest: it changed while being read, or is corrupt. Try again.`;
  throw new ContentError("invalid", what);
}
