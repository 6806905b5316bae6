// Chunked, resumable and rate-limited transfer of Raft snapshots between nodes.

import {
  backoffMs,
  type Clock,
  deadline,
  type Logger,
  messageOf,
  type NodeId,
} from "../../lib/index.ts";
import type { EntryId } from "../log-storage.ts";
import type { SnapshotOffer } from "../message.ts";
import { decodeLeaderResponse, encodeLeaderRpc, type LeaderResponse } from "../proposal.ts";
import { malformedMessageError, RaftError } from "../raft-error.ts";
import type { Snapshot } from "../raft-log.ts";
import type { RaftTransport } from "../transport.ts";

/** Size of one chunk. A response is limited to 1 MiB. */
export const snapshotChunkBytes = 512 * 2 ** 10;
/** Larger snapshots are rejected, because a transfer is buffered in memory. */
export const maxSnapshotBytes = 512 * 2 ** 20;
/** Rate limit that keeps a transfer from delaying Raft messages. */
const bytesPerSecond = 64 * 2 ** 20;
const firstBackoffMs = 50;
const maxBackoffMs = 2_000;
/** Consecutive failures that suspend a transfer. The leader's next offer resumes it. */
const maxFailures = 10;
/** An unused snapshot is released from memory after this time. */
const cacheTtlMs = 10_000;

/**
 * Serves a snapshot in chunks and loads it once for all receivers. A snapshot being fetched stays
 * on offer despite a newer one, as long as the log continues from it. Otherwise a receiver that is
 * slower than the snapshot interval would never finish.
 */
export class SnapshotSource {
  readonly #load: () => Promise<Snapshot | undefined>;
  readonly #clock: Clock;
  #cached: Promise<Snapshot | undefined> | undefined;
  #usedAtMs = 0;
  #fetched: { readonly index: number; readonly atMs: number } | undefined;

  constructor({
    load,
    clock,
  }: {
    readonly load: () => Promise<Snapshot | undefined>;
    readonly clock: Clock;
  }) {
    this.#load = load;
    this.#clock = clock;
  }

  /** Index of the snapshot that is being fetched, if any. */
  get fetchedIndex(): number | undefined {
    const { index, atMs } = this.#fetched ?? { index: undefined, atMs: 0 };
    return this.#clock.monotonic() - atMs > cacheTtlMs ? undefined : index;
  }

  /** Returns the snapshot for a node that needs entries before `firstIndex`, usually the newest. */
  async getOffer(log: {
    readonly newest: EntryId | undefined;
    readonly firstIndex: number;
  }): Promise<Snapshot | undefined> {
    this.#usedAtMs = this.#clock.monotonic();
    const pending = this.#cached;
    const index = (await pending)?.meta.index;
    const isFetched = index !== undefined && index === this.fetchedIndex;
    if (isFetched && index >= log.firstIndex) return await pending;
    if (index === log.newest?.index) return await pending;
    // A concurrent caller may have started loading it.
    return await (this.#cached === pending ? this.#loadNewest() : this.getOffer(log));
  }

  /** Returns one chunk, or `refused` if that snapshot is no longer offered. A new offer follows. */
  async chunk(id: EntryId, offset: number): Promise<LeaderResponse> {
    this.#usedAtMs = this.#clock.monotonic();
    // A chunk request never replaces the cached snapshot, which others may be fetching.
    const snapshot = await (this.#cached ?? this.#loadNewest());
    if (snapshot?.meta.index !== id.index || snapshot.meta.term !== id.term) {
      return { kind: "refused" };
    }
    this.#markFetched(snapshot);
    return { kind: "chunk", data: snapshot.data.subarray(offset, offset + snapshotChunkBytes) };
  }

  tick(): void {
    if (this.#clock.monotonic() - this.#usedAtMs > cacheTtlMs) this.#cached = undefined;
  }

  #loadNewest(): Promise<Snapshot | undefined> {
    this.#cached = this.#load().then((snapshot) => {
      // It was loaded for a receiver that is about to fetch it.
      if (snapshot !== undefined) this.#markFetched(snapshot);
      return snapshot;
    });
    return this.#cached;
  }

  #markFetched({ meta }: Snapshot): void {
    this.#fetched = { index: meta.index, atMs: this.#clock.monotonic() };
  }
}

type Transfer = {
  readonly from: NodeId;
  readonly offer: SnapshotOffer;
  readonly data: Uint8Array;
  receivedBytes: number;
};

export type SnapshotReceiverOptions = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly attemptMs: number;
  readonly request: RaftTransport["request"];
  /** Throws if this node cannot restore the data. */
  readonly check?: (data: Uint8Array) => void;
  readonly onSnapshot: (from: NodeId, term: number, snapshot: Snapshot) => void;
  /** Called when an offer is rejected or its transfer fails. */
  readonly onFailed?: (error: unknown) => void;
};

/**
 * Fetches an offered snapshot in sequential, rate-limited chunks. An interrupted transfer resumes
 * when the same node offers the same snapshot again. Any other offer replaces it.
 */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #transfer: Transfer | undefined;
  #running = new AbortController();
  #isRunning = false;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  /** Handles an offer without blocking or throwing. */
  offer(from: NodeId, offer: SnapshotOffer): void {
    const { logger, signal, onFailed } = this.#options;
    if (offer.bytes > maxSnapshotBytes) {
      logger.error(
        { from, bytes: offer.bytes, maxSnapshotBytes },
        "snapshot exceeds the size limit, this node cannot catch up; remove unused services, secrets and configs",
      );
      onFailed?.(
        new RaftError(
          "too_large",
          `The snapshot from ${from} is too large: ${offer.bytes} bytes. Remove unused services, secrets and configs.`,
        ),
      );
      return;
    }
    const current = this.#transfer;
    const isSame =
      current?.from === from &&
      current.offer.meta.index === offer.meta.index &&
      current.offer.meta.term === offer.meta.term &&
      current.offer.bytes === offer.bytes;
    if (isSame && this.#isRunning) return;
    this.#running.abort(
      new RaftError("stopped", "Another snapshot was offered. No action is needed."),
    );
    this.#running = new AbortController();
    const transfer: Transfer = isSame
      ? { ...current, offer }
      : { from, offer, data: new Uint8Array(offer.bytes), receivedBytes: 0 };
    this.#transfer = transfer;
    this.#isRunning = true;
    void this.#run(transfer, AbortSignal.any([signal, this.#running.signal]));
  }

  async #run(transfer: Transfer, signal: AbortSignal): Promise<void> {
    const { logger, check, onSnapshot, onFailed } = this.#options;
    const { from, offer, data } = transfer;
    const { index } = offer.meta;
    logger.info({ from, index, bytes: data.byteLength }, "fetching a snapshot");
    try {
      while (transfer.receivedBytes < data.byteLength) await this.#fetchNext(transfer, signal);
    } catch (error) {
      if (signal.aborted) return;
      logger.warn({ from, index, error: messageOf(error) }, "snapshot transfer failed, will retry");
      this.#isRunning = false;
      onFailed?.(error);
      return;
    }
    if (signal.aborted) return;
    this.#isRunning = false;
    this.#transfer = undefined;
    try {
      // Never store an unreadable snapshot, because every start must load it.
      check?.(data);
    } catch (error) {
      const text = "snapshot rejected as unreadable, this node may need an upgrade";
      logger.error({ from, index, error: messageOf(error) }, text);
      onFailed?.(error);
      return;
    }
    onSnapshot(from, offer.term, { meta: offer.meta, data });
  }

  /** Fetches one chunk, retrying with backoff. */
  async #fetchNext(transfer: Transfer, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    for (let failures = 0; ; failures += 1) {
      try {
        const chunk = await this.#requestChunk(transfer, signal);
        transfer.data.set(chunk, transfer.receivedBytes);
        transfer.receivedBytes += chunk.byteLength;
        await clock.sleep((chunk.byteLength / bytesPerSecond) * 1_000, { signal });
        return;
      } catch (error) {
        const isFinal = error instanceof RaftError && error.code === "not_leader";
        if (signal.aborted || isFinal || failures >= maxFailures) throw error;
        await clock.sleep(backoffMs(failures, { initialMs: firstBackoffMs, maxMs: maxBackoffMs }), {
          signal,
        });
      }
    }
  }

  async #requestChunk({ from, offer, data, receivedBytes }: Transfer, signal: AbortSignal) {
    const { clock, request, attemptMs } = this.#options;
    const { index, term } = offer.meta;
    const body = encodeLeaderRpc({ kind: "snapshot_chunk", index, term, offset: receivedBytes });
    const reason = new RaftError("no_quorum", `Node ${from} did not respond in time.`);
    using limit = deadline(clock, { timeoutMs: attemptMs, signal, reason });
    const response = await request(from, body, { signal: limit.signal, isBulk: true });
    const decoded = decodeLeaderResponse(response);
    if (decoded.kind !== "chunk") {
      throw new RaftError(
        "not_leader",
        `Node ${from} no longer has the snapshot at index ${index}.`,
      );
    }
    const hasValidSize =
      decoded.data.byteLength > 0 && receivedBytes + decoded.data.byteLength <= data.byteLength;
    if (!hasValidSize)
      throw malformedMessageError(`Node ${from} sent a snapshot chunk of invalid size.`);
    return decoded.data;
  }
}
