// Stores, fetches, replicates and garbage-collects content-addressed blobs on one node.

import { z } from "zod";
import type { Abortable } from "../../lib/async.ts";
import { type BlobRef, type Bytes, blobRefSchema } from "../../lib/blob-ref.ts";
import { codeOf, ignoreCodes, messageOf, type NodeId } from "../../lib/index.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../index.ts";
import { ContentError } from "./errors.ts";
import { BlobFetcher, type BlobFetcherOptions, type FetchOptions } from "./fetcher.ts";
import { serveBlobs } from "./transfer.ts";
import { serveBlobVerification } from "./verify-protocol.ts";

const blobsPerRequest = 1_000;

/**
 * Makes a node fetch blobs (the frozen key `pieces`) from the caller. Responds once it has them.
 */
export const blobPullProtocol = unaryProtocol({
  id: "/skein/content-take/1",
  request: z.object({ pieces: z.array(blobRefSchema).max(blobsPerRequest).readonly() }),
  response: z.object({}),
  // Requests are limited to 30 s. A longer transfer resumes with the next request.
  timeoutMs: 25_000,
});

/** Minimum average progress per request. A slower transfer is abandoned. */
const minBytesPerAttempt = 2 ** 20;

const fetchConcurrency = 8;
/**
 * How long an unreferenced blob is kept. Covers the time between an upload and the change that
 * references it, and between an interrupted transfer and its retry.
 */
export const unusedBlobTtlMs = 3_600_000;

type Roots = (options: Abortable) => Iterable<BlobRef> | Promise<Iterable<BlobRef>>;

/** One node's access to the cluster's blobs. Failures are {@link ContentError}s. */
export class ContentService {
  readonly #options: BlobFetcherOptions;
  readonly #fetcher: BlobFetcher;
  readonly #requestPull: UnaryClient<{ readonly pieces: readonly BlobRef[] }, unknown>;
  readonly #roots: Roots[] = [];
  readonly #holds = new Map<string, number>();
  #lost: ReadonlySet<string> = new Set();
  /** Monotonic time of each blob's last use. */
  readonly #usedAtMs = new Map<string, number>();

  constructor(options: BlobFetcherOptions) {
    this.#options = options;
    this.#fetcher = new BlobFetcher(options);
    const { store } = options;
    serveBlobs(
      (digest, offset) => (this.has(digest) ? store.readFrom(digest, offset) : undefined),
      options,
    );
    serveBlobVerification(store, options);
    this.#requestPull = serveUnary(
      options,
      blobPullProtocol,
      async ({ pieces: blobs }, { from, signal }) => {
        await this.fetchAll(blobs, { from: [from], signal });
        return {};
      },
    );
  }

  /** Whether the blob is stored on this node. Counts as a use. */
  has(digest: string): boolean {
    const { store, clock } = this.#options;
    if (store.has(digest)) this.#usedAtMs.set(digest, clock.monotonic());
    return store.has(digest);
  }

  async put(bytes: Bytes, options: Abortable & { readonly expected?: BlobRef }): Promise<BlobRef> {
    const blob = await this.#options.store.put(bytes, options);
    this.#usedAtMs.set(blob.digest, this.#options.clock.monotonic());
    return blob;
  }

  /** Reads a local blob. Throws at the end if it is corrupt. */
  async *read(digest: string): AsyncIterable<Uint8Array> {
    using _held = this.hold([digest]);
    yield* this.#options.store.read(digest);
  }

  /** Resolves once the blob is on this node. An interrupted transfer resumes where it stopped. */
  async fetch(blob: BlobRef, options: FetchOptions): Promise<void> {
    using _held = this.hold([blob.digest]);
    await this.#fetcher.fetch(blob, options);
  }

  /** Fetches blobs concurrently. A missing one is reported only after the others are fetched. */
  async fetchAll(
    blobs: Iterable<BlobRef>,
    options: Omit<FetchOptions, "onProgress">,
  ): Promise<void> {
    const queue = [...blobs].filter(({ digest }) => !this.has(digest)).values();
    let missing: unknown;
    const work = async () => {
      for (const blob of queue) {
        await this.fetch(blob, options).catch((error: unknown) => {
          if (!(error instanceof ContentError && error.code === "not_found")) throw error;
          missing ??= error;
        });
      }
    };
    await Promise.all(Array.from({ length: fetchConcurrency }, work));
    if (missing !== undefined) throw missing;
  }

  /** Fetches the blobs that this node must keep, and records those that no node has. */
  async replicate(blobs: readonly BlobRef[], options: Abortable): Promise<void> {
    await this.fetchAll(blobs, options).catch(ignoreCodes("not_found"));
    this.#lost = new Set(blobs.map(({ digest }) => digest).filter((digest) => !this.has(digest)));
  }

  /** The digests that the last {@link replicate} found on no reachable node. */
  get lost(): ReadonlySet<string> {
    return this.#lost;
  }

  /** Resolves once a quorum of voters stores the blobs, so they are as durable as a commit. */
  async storeOnQuorum(blobs: readonly BlobRef[], options: Abortable): Promise<void> {
    await this.fetchAll(blobs, options);
    const voters = this.#options.voters();
    const quorum = Math.floor(voters.length / 2) + 1;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const failures: string[] = [];
    let copies = 0;
    const count = () => {
      if (copies >= quorum) resolve();
      if (voters.length - failures.length >= quorum) return;
      const message = "Cannot store the files on a quorum of voters. See: skein status";
      reject(new ContentError("no_quorum", [message, ...failures].join("\n")));
    };
    count();
    for (const voter of voters) {
      void this.#copyTo(voter, blobs, options)
        .then(
          () => (copies += 1),
          (error: unknown) => failures.push(`${this.#options.nameOf(voter)}: ${messageOf(error)}`),
        )
        .then(count);
    }
    await promise.finally(() => options.signal.throwIfAborted());
  }

  /** Protects blobs from removal on this node until the result is disposed. */
  hold(digests: readonly string[]): Disposable {
    const count = (by: number) => {
      for (const digest of digests) {
        const holds = (this.#holds.get(digest) ?? 0) + by;
        if (holds > 0) this.#holds.set(digest, holds);
        else this.#holds.delete(digest);
        this.#usedAtMs.set(digest, this.#options.clock.monotonic());
      }
    };
    count(1);
    const release = new DisposableStack();
    release.defer(() => count(-1));
    return release;
  }

  /**
   * Registers blobs that the desired state references. They are never removed, and voters replicate
   * them.
   */
  addRoots(roots: Roots): void {
    this.#roots.push(roots);
  }

  async listReferenced(options: Abortable): Promise<ReadonlyMap<string, BlobRef>> {
    const referenced = new Map<string, BlobRef>();
    for (const roots of this.#roots) {
      for (const { digest, size } of await roots(options)) referenced.set(digest, { digest, size });
    }
    return referenced;
  }

  /** Removes a local blob immediately, unless it is held or referenced. */
  async drop(digest: string): Promise<void> {
    const referenced = await this.listReferenced(this.#options);
    if (!referenced.has(digest) && !this.#holds.has(digest))
      await this.#options.store.remove(digest);
  }

  /** Removes blobs that were neither needed nor used for {@link unusedBlobTtlMs}. */
  async sweep(isNeeded: (digest: string) => boolean): Promise<void> {
    const { store, clock } = this.#options;
    const nowMs = clock.monotonic();
    const isOld = (usedAtMs: number) => nowMs - usedAtMs >= unusedBlobTtlMs;
    for (const digest of store.digests()) {
      if (isNeeded(digest) || this.#holds.has(digest)) this.#usedAtMs.set(digest, nowMs);
      else if (isOld(this.#usedAtMs.getOrInsert(digest, nowMs))) await store.remove(digest);
    }
    for (const [digest, atMs] of this.#usedAtMs) if (isOld(atMs)) this.#usedAtMs.delete(digest);
  }

  async #copyTo(node: NodeId, blobs: readonly BlobRef[], options: Abortable): Promise<void> {
    if (node === this.#options.network.self) return;
    for (let first = 0; first < blobs.length; first += blobsPerRequest) {
      await this.#copyBatch(node, blobs.slice(first, first + blobsPerRequest), options);
    }
  }

  async #copyBatch(node: NodeId, blobs: readonly BlobRef[], options: Abortable): Promise<void> {
    const bytes = blobs.reduce((sum, { size }) => sum + size, 0);
    for (let attemptsLeft = Math.ceil(bytes / minBytesPerAttempt); ; attemptsLeft -= 1) {
      try {
        await this.#requestPull(node, { pieces: blobs }, options);
        return;
      } catch (error) {
        if (attemptsLeft === 0 || options.signal.aborted || codeOf(error) !== "timed_out")
          throw error;
      }
    }
  }
}
