// Stores, fetches, replicates and garbage-collects content-addressed blobs on one node.

import { z } from "zod";
import type { Abortable } from "../../lib/async.ts";
import { codeOf, messageOf, type NodeId } from "../../lib/index.ts";
import { type BlobRef, type Bytes, blobRefSchema } from "../../lib/piece.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../index.ts";
import { serveChecks } from "./damage.ts";
import { ContentError } from "./errors.ts";
import { Fetcher, type FetcherOptions, type FetchOptions } from "./fetcher.ts";
import { servePieces } from "./transfer.ts";

const piecesPerRequest = 1_000;

/**
 * Makes a node fetch blobs (the frozen key `pieces`) from the caller. Responds once it has them.
 */
export const takeProtocol = unaryProtocol({
  id: "/skein/content-take/1",
  request: z.object({ pieces: z.array(blobRefSchema).max(piecesPerRequest).readonly() }),
  response: z.object({}),
  // Requests are limited to 30 s. A longer transfer resumes with the next request.
  timeoutMs: 25_000,
});

/** Minimum average progress per request. A slower transfer is abandoned. */
const leastBytesPerTurn = 2 ** 20;

const fetchesAtOnce = 8;
/**
 * How long an unreferenced blob is kept. Covers the time between an upload and the change that
 * references it, and between an interrupted transfer and its retry.
 */
export const unusedForMs = 3_600_000;

type Roots = (wanted: Abortable) => Iterable<BlobRef> | Promise<Iterable<BlobRef>>;

/** One node's access to the cluster's blobs. Failures are {@link ContentError}s. */
export class Content {
  readonly #options: FetcherOptions;
  readonly #fetcher: Fetcher;
  readonly #take: UnaryClient<{ readonly pieces: readonly BlobRef[] }, unknown>;
  readonly #roots: Roots[] = [];
  readonly #holds = new Map<string, number>();
  #lost: ReadonlySet<string> = new Set();
  /** Monotonic time of each blob's last use. */
  readonly #usedAtMs = new Map<string, number>();

  constructor(options: FetcherOptions) {
    this.#options = options;
    this.#fetcher = new Fetcher(options);
    const { store } = options;
    servePieces(
      (digest, offset) => (this.has(digest) ? store.readFrom(digest, offset) : undefined),
      options,
    );
    serveChecks(store, options);
    this.#take = serveUnary(options, takeProtocol, async ({ pieces }, { from, signal }) => {
      await this.fetchAll(pieces, { from: [from], signal });
      return {};
    });
  }

  /** Whether the blob is stored on this node. Counts as a use. */
  has(digest: string): boolean {
    const { store, clock } = this.#options;
    if (store.has(digest)) this.#usedAtMs.set(digest, clock.monotonic());
    return store.has(digest);
  }

  async put(bytes: Bytes, options: Abortable & { readonly expected?: BlobRef }): Promise<BlobRef> {
    const piece = await this.#options.store.put(bytes, options);
    this.#usedAtMs.set(piece.digest, this.#options.clock.monotonic());
    return piece;
  }

  /** Reads a local blob. Throws at the end if it is corrupt. */
  async *read(digest: string): AsyncIterable<Uint8Array> {
    using _held = this.hold([digest]);
    yield* this.#options.store.read(digest);
  }

  /** Resolves once the blob is on this node. An interrupted transfer resumes where it stopped. */
  async fetch(piece: BlobRef, options: FetchOptions): Promise<void> {
    using _held = this.hold([piece.digest]);
    await this.#fetcher.fetch(piece, options);
  }

  /** Fetches blobs concurrently. A missing one is reported only after the others are fetched. */
  async fetchAll(
    pieces: Iterable<BlobRef>,
    options: Omit<FetchOptions, "onProgress">,
  ): Promise<void> {
    const queue = [...pieces].filter(({ digest }) => !this.has(digest)).values();
    let missing: unknown;
    const work = async () => {
      for (const piece of queue) {
        await this.fetch(piece, options).catch((error: unknown) => {
          if (!(error instanceof ContentError && error.code === "not_found")) throw error;
          missing ??= error;
        });
      }
    };
    await Promise.all(Array.from({ length: fetchesAtOnce }, work));
    if (missing !== undefined) throw missing;
  }

  /** Fetches the blobs that this node must keep, and records those that no node has. */
  async replicate(pieces: readonly BlobRef[], options: Abortable): Promise<void> {
    await this.fetchAll(pieces, options).catch((error: unknown) => {
      if (codeOf(error) !== "not_found") throw error;
    });
    this.#lost = new Set(pieces.map(({ digest }) => digest).filter((digest) => !this.has(digest)));
  }

  /** The digests that the last {@link replicate} found on no reachable node. */
  get lost(): ReadonlySet<string> {
    return this.#lost;
  }

  /** Resolves once a quorum of voters stores the blobs, so they are as durable as a commit. */
  async spread(pieces: readonly BlobRef[], wanted: Abortable): Promise<void> {
    await this.fetchAll(pieces, wanted);
    const voters = this.#options.voters();
    const majority = Math.floor(voters.length / 2) + 1;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const failures: string[] = [];
    let copies = 0;
    const count = () => {
      if (copies >= majority) resolve();
      if (voters.length - failures.length >= majority) return;
      const what = "Cannot store the files on a quorum of voters. See: skein status";
      reject(new ContentError("no_quorum", [what, ...failures].join("\n")));
    };
    count();
    for (const voter of voters) {
      void this.#handTo(voter, pieces, wanted)
        .then(
          () => (copies += 1),
          (error: unknown) => failures.push(`${this.#options.nameOf(voter)}: ${messageOf(error)}`),
        )
        .then(count);
    }
    await promise.finally(() => wanted.signal.throwIfAborted());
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
    const undo = new DisposableStack();
    undo.defer(() => count(-1));
    return undo;
  }

  /**
   * Registers blobs that the desired state references. They are never removed, and voters replicate
   * them.
   */
  keep(roots: Roots): void {
    this.#roots.push(roots);
  }

  async kept(wanted: Abortable): Promise<ReadonlyMap<string, BlobRef>> {
    const kept = new Map<string, BlobRef>();
    for (const roots of this.#roots) {
      for (const { digest, size } of await roots(wanted)) kept.set(digest, { digest, size });
    }
    return kept;
  }

  /** Removes a local blob immediately, unless it is held or referenced. */
  async drop(digest: string): Promise<void> {
    const kept = await this.kept(this.#options);
    if (!kept.has(digest) && !this.#holds.has(digest)) await this.#options.store.remove(digest);
  }

  /** Removes blobs that were neither needed nor used for {@link unusedBlobTtlMs}. */
  async sweep(isNeeded: (digest: string) => boolean): Promise<void> {
    const { store, clock } = this.#options;
    const nowMs = clock.monotonic();
    const isOld = (usedAtMs: number) => nowMs - usedAtMs >= unusedForMs;
    for (const digest of store.digests()) {
      if (isNeeded(digest) || this.#holds.has(digest)) this.#usedAtMs.set(digest, nowMs);
      else if (isOld(this.#usedAtMs.getOrInsert(digest, nowMs))) await store.remove(digest);
    }
    for (const [digest, atMs] of this.#usedAtMs) if (isOld(atMs)) this.#usedAtMs.delete(digest);
  }

  async #handTo(node: NodeId, pieces: readonly BlobRef[], wanted: Abortable): Promise<void> {
    if (node === this.#options.network.self) return;
    for (let first = 0; first < pieces.length; first += piecesPerRequest) {
      await this.#askToTake(node, pieces.slice(first, first + piecesPerRequest), wanted);
    }
  }

  async #askToTake(node: NodeId, pieces: readonly BlobRef[], wanted: Abortable): Promise<void> {
    const bytes = pieces.reduce((sum, { size }) => sum + size, 0);
    for (let turnsLeft = Math.ceil(bytes / leastBytesPerTurn); ; turnsLeft -= 1) {
      try {
        await this.#take(node, { pieces }, wanted);
        return;
      } catch (error) {
        if (turnsLeft === 0 || wanted.signal.aborted || codeOf(error) !== "timed_out") throw error;
      }
    }
  }
}
