// Finds a node that has a blob and downloads it, with retries and resumption.

import { backoffMs, Cell, type Clock, codeOf, messageOf, type NodeId } from "../../lib/index.ts";
import type { BlobRef } from "../../lib/piece.ts";
import { NetworkError, orInterrupted, type PeerNetwork } from "../index.ts";
import { askToCheck } from "./damage.ts";
import { ContentError } from "./errors.ts";
import type { PieceStore } from "./piece-store.ts";
import { restFrom } from "./transfer.ts";

/** How long to keep retrying a known holder without receiving any data. */
const patienceMs = 60_000;
const retryMaxMs = 4_000;

export type FetcherOptions = {
  readonly store: PieceStore;
  readonly network: PeerNetwork;
  readonly voters: () => readonly NodeId[];
  readonly nameOf: (node: NodeId) => string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

export type FetchOptions = {
  /** Known holders. They are tried first, and retried if their connection breaks. */
  readonly from?: readonly NodeId[];
  /** Called with the number of bytes stored so far. */
  readonly onProgress?: (bytes: number) => void;
  readonly signal: AbortSignal;
};

type Search = {
  readonly piece: BlobRef;
  readonly holders: Set<NodeId>;
  readonly progress: Cell<number>;
  readonly signal: AbortSignal;
};

/** Fetches blobs from any node that has them. Concurrent fetches of one blob share a download. */
export class Fetcher {
  readonly #options: FetcherOptions;
  readonly #searches = new Map<string, Search & { readonly ended: Promise<void> }>();
  /** The source of the last blob usually has the next one too. */
  #lastSource: readonly NodeId[] = [];

  constructor(options: FetcherOptions) {
    this.#options = options;
  }

  async fetch(piece: BlobRef, { from = [], onProgress, signal: own }: FetchOptions): Promise<void> {
    const signal = AbortSignal.any([own, this.#options.signal]);
    // If the caller that started the download cancels, the next waiter resumes it.
    while (!this.#options.store.has(piece.digest)) {
      signal.throwIfAborted();
      const search = this.#searches.getOrInsertComputed(piece.digest, () => {
        const begun = { piece, holders: new Set(from), progress: new Cell(0), signal };
        const ended = this.#search(begun).finally(() => this.#searches.delete(piece.digest));
        return { ...begun, ended };
      });
      for (const node of from) search.holders.add(node);
      const undo = search.progress.subscribe(() => onProgress?.(search.progress.get()));
      try {
        await orInterrupted(search.ended, { signal, peer: this.#options.network.self });
      } catch (error) {
        signal.throwIfAborted();
        if (!search.signal.aborted) throw error;
      } finally {
        undo();
      }
    }
    onProgress?.(piece.size);
  }

  async #search(search: Search): Promise<void> {
    const { clock, nameOf } = this.#options;
    const { piece, holders, progress, signal } = search;
    let furthest = { bytes: 0, atMs: clock.monotonic() };
    for (let round = 0; ; round += 1) {
      const failures = await this.#askAround(search);
      if (failures === undefined) return;
      if (progress.get() > furthest.bytes) {
        furthest = { bytes: progress.get(), atMs: clock.monotonic() };
      }
      const told = [...failures].slice(0, 3).map(([node, text]) => ` ${nameOf(node)}: ${text}`);
      if (holders.isDisjointFrom(failures)) {
        const what = `No reachable node has ${piece.digest}.${told.join("")}`;
        throw new ContentError("not_found", what);
      }
      if (clock.monotonic() - furthest.atMs > patienceMs) {
        const what = `The transfer stalled after ${furthest.bytes} of ${piece.size} bytes. Try again to resume it.`;
        throw new ContentError("unreachable", `${what}${told.join("")}`);
      }
      await clock.sleep(backoffMs(round, { initialMs: 250, maxMs: retryMaxMs }), { signal });
    }
  }

  /** Tries each candidate. Returns undefined on success, or the errors of possible holders. */
  async #askAround(search: Search): Promise<ReadonlyMap<NodeId, string> | undefined> {
    const failures = new Map<NodeId, string>();
    for (const node of this.#candidates(search)) {
      try {
        await this.#take(node, search);
        this.#lastSource = [node];
        return undefined;
      } catch (error) {
        search.signal.throwIfAborted();
        if (codeOf(error) === "not_found") continue;
        if (codeOf(error) === "invalid") {
          search.holders.delete(node);
          await askToCheck(node, search.piece.digest, { ...this.#options, signal: search.signal });
        } else if (!(error instanceof NetworkError)) throw error;
        failures.set(node, messageOf(error));
      }
    }
    return failures;
  }

  #candidates({ holders }: Search): readonly NodeId[] {
    const { network, voters } = this.#options;
    const connected = network.connected.get();
    const likely = [...holders, ...this.#lastSource, ...voters()];
    const near = likely.filter((node) => connected.has(node));
    const all = new Set([...near, ...holders, ...connected, ...voters()]);
    return [...all].filter((node) => node !== network.self);
  }

  async #take(node: NodeId, search: Search): Promise<void> {
    const { store, network, clock } = this.#options;
    const { piece, holders, progress, signal } = search;
    let isResumed = false;
    async function* rest(offset: number) {
      isResumed = offset > 0;
      progress.set(offset);
      for await (const chunk of restFrom(node, { ...piece, offset }, { network, clock, signal })) {
        holders.add(node);
        yield chunk;
        progress.set(progress.get() + chunk.byteLength);
      }
    }
    await store.resume(piece, rest, { signal }).catch(async (error: unknown) => {
      if (!isResumed || codeOf(error) !== "invalid") throw error;
      // The partial file may have been corrupt. It is deleted now, so start over.
      await store.resume(piece, rest, { signal });
    });
  }
}
