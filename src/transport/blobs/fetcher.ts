// Finds a node that has a blob and downloads it, with retries and resumption.

import type { BlobRef } from "../../lib/blob-ref.ts";
import { backoffMs, Cell, type Clock, codeOf, messageOf, type NodeId } from "../../lib/index.ts";
import { awaitPeer, NetworkError, type PeerNetwork } from "../index.ts";
import type { BlobStore } from "./blob-store.ts";
import { ContentError } from "./errors.ts";
import { downloadBlob } from "./transfer.ts";
import { requestBlobVerification } from "./verify-protocol.ts";

/** How long to keep retrying a known holder without receiving any data. */
const stallTimeoutMs = 60_000;
const retryMaxMs = 4_000;

export type BlobFetcherOptions = {
  readonly store: BlobStore;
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

type Download = {
  readonly blob: BlobRef;
  readonly holders: Set<NodeId>;
  readonly progress: Cell<number>;
  readonly signal: AbortSignal;
};

/** Fetches blobs from any node that has them. Concurrent fetches of one blob share a download. */
export class BlobFetcher {
  readonly #options: BlobFetcherOptions;
  readonly #downloads = new Map<string, Download & { readonly ended: Promise<void> }>();
  /** The source of the last blob usually has the next one too. */
  #lastSource: readonly NodeId[] = [];

  constructor(options: BlobFetcherOptions) {
    this.#options = options;
  }

  async fetch(blob: BlobRef, { from = [], onProgress, signal: own }: FetchOptions): Promise<void> {
    const signal = AbortSignal.any([own, this.#options.signal]);
    // If the caller that started the download cancels, the next waiter resumes it.
    while (!this.#options.store.has(blob.digest)) {
      signal.throwIfAborted();
      const download = this.#downloads.getOrInsertComputed(blob.digest, () => {
        const started = { blob, holders: new Set(from), progress: new Cell(0), signal };
        const ended = this.#download(started).finally(() => this.#downloads.delete(blob.digest));
        return { ...started, ended };
      });
      for (const node of from) download.holders.add(node);
      const unsubscribe = download.progress.subscribe(() => onProgress?.(download.progress.get()));
      try {
        await awaitPeer(download.ended, { signal, peer: this.#options.network.self });
      } catch (error) {
        signal.throwIfAborted();
        if (!download.signal.aborted) throw error;
      } finally {
        unsubscribe();
      }
    }
    onProgress?.(blob.size);
  }

  async #download(download: Download): Promise<void> {
    const { clock, nameOf } = this.#options;
    const { blob, holders, progress, signal } = download;
    let furthest = { bytes: 0, atMs: clock.monotonic() };
    for (let round = 0; ; round += 1) {
      const failures = await this.#tryCandidates(download);
      if (failures === undefined) return;
      if (progress.get() > furthest.bytes) {
        furthest = { bytes: progress.get(), atMs: clock.monotonic() };
      }
      const details = [...failures].slice(0, 3).map(([node, text]) => ` ${nameOf(node)}: ${text}`);
      if (holders.isDisjointFrom(failures)) {
        const message = `No reachable node has ${blob.digest}.${details.join("")}`;
        throw new ContentError("not_found", message);
      }
      if (clock.monotonic() - furthest.atMs > stallTimeoutMs) {
        const message = `The transfer stalled after ${furthest.bytes} of ${blob.size} bytes. Try again to resume it.`;
        throw new ContentError("unreachable", `${message}${details.join("")}`);
      }
      await clock.sleep(backoffMs(round, { initialMs: 250, maxMs: retryMaxMs }), { signal });
    }
  }

  /** Tries each candidate. Returns undefined on success, or the errors of possible holders. */
  async #tryCandidates(download: Download): Promise<ReadonlyMap<NodeId, string> | undefined> {
    const failures = new Map<NodeId, string>();
    for (const node of this.#candidates(download)) {
      try {
        await this.#fetchFrom(node, download);
        this.#lastSource = [node];
        return undefined;
      } catch (error) {
        download.signal.throwIfAborted();
        if (codeOf(error) === "not_found") continue;
        if (codeOf(error) === "invalid") {
          download.holders.delete(node);
          await requestBlobVerification(node, download.blob.digest, {
            ...this.#options,
            signal: download.signal,
          });
        } else if (!(error instanceof NetworkError)) throw error;
        failures.set(node, messageOf(error));
      }
    }
    return failures;
  }

  #candidates({ holders }: Download): readonly NodeId[] {
    const { network, voters } = this.#options;
    const connected = network.connected.get();
    const likely = [...holders, ...this.#lastSource, ...voters()];
    const likelyConnected = likely.filter((node) => connected.has(node));
    const all = new Set([...likelyConnected, ...holders, ...connected, ...voters()]);
    return [...all].filter((node) => node !== network.self);
  }

  async #fetchFrom(node: NodeId, download: Download): Promise<void> {
    const { store, network, clock } = this.#options;
    const { blob, holders, progress, signal } = download;
    let isResumed = false;
    async function* readRemainder(offset: number) {
      isResumed = offset > 0;
      progress.set(offset);
      for await (const chunk of downloadBlob(
        node,
        { ...blob, offset },
        { network, clock, signal },
      )) {
        holders.add(node);
        yield chunk;
        progress.set(progress.get() + chunk.byteLength);
      }
    }
    await store.resume(blob, readRemainder, { signal }).catch(async (error: unknown) => {
      if (!isResumed || codeOf(error) !== "invalid") throw error;
      // The partial file may have been corrupt. It is deleted now, so start over.
      await store.resume(blob, readRemainder, { signal });
    });
  }
}
