// Rebuilds records from deltas, and fetches those that cannot be rebuilt.

import { backoffMs, deadline, messageOf, type NodeId, randomBelow } from "../lib/index.ts";
import type { GossipOptions } from "./gossip.ts";
import {
  decodeFetchRequest,
  decodeFetchResponse,
  encodeGossip,
  maxRecordBytes,
  type RecordDelta,
} from "./message.ts";
import { applyPatch } from "./patch.ts";
import { isNewerRecord, type RecordId, type StateRecord } from "./record-table.ts";

const fetchProtocol = "/skein/record/1";
const fetchTimeoutMs = 5_000;
const fetchBackoff = { initialMs: 100, maxMs: 1_000 };
/** After this many attempts, the record is left to its next delta or to anti-entropy. */
const maxFetchAttempts = 16;
/** How long a delta waits for its base, which may have taken a slower path. */
const reorderWindowMs = 250;
/** Deltas that wait for their base, per owner. */
const maxWaitingDeltas = 16;
/** About this many nodes fetch a record from its owner. The others get it from each other. */
const ownerFanOut = 32;

type Options = Pick<GossipOptions, "network" | "admitted" | "clock" | "random" | "logger"> & {
  readonly held: (owner: NodeId) => StateRecord | undefined;
  /** Stores a rebuilt record if its signature is valid. */
  readonly onRebuilt: (record: StateRecord) => void;
  readonly onFetched: (record: StateRecord, from: NodeId) => void;
  readonly signal: AbortSignal;
};

/** The newest record of an owner that is known to exist, and the deltas that lead to it. */
type Gap = { newest: RecordId; deltas: readonly RecordDelta[] };

export class RecordReceiver {
  readonly #options: Options;
  /** Each gap has one fetch loop. */
  readonly #gaps = new Map<NodeId, Gap>();

  constructor(options: Options) {
    this.#options = options;
    options.network.handle(fetchProtocol, async (_, body) => {
      const known = decodeFetchRequest(body);
      const record = options.held(known.owner);
      return encodeGossip(record && isNewerRecord(record, known) ? { record } : {});
    });
  }

  onDelta(owner: NodeId, delta: RecordDelta): void {
    this.#apply(owner, delta);
    this.applyWaiting(owner);
    const id = { owner, epoch: delta.epoch, version: delta.version };
    if (!this.#lacks(id)) return;
    const gap = this.#openGap(id, reorderWindowMs);
    gap.deltas = [...gap.deltas, delta].slice(-maxWaitingDeltas).sort((a, b) => a.base - b.base);
  }

  onAnnounce(id: RecordId): void {
    if (this.#lacks(id)) this.#openGap(id, 0);
  }

  /** Applies the deltas that have waited for the record that is now held. */
  applyWaiting(owner: NodeId): void {
    const gap = this.#gaps.get(owner);
    if (gap !== undefined) gap.deltas = gap.deltas.filter((delta) => !this.#apply(owner, delta));
  }

  /** Returns whether the delta's base was held. */
  #apply(owner: NodeId, { epoch, base, version, patch, signature }: RecordDelta): boolean {
    const held = this.#options.held(owner);
    if (held?.epoch !== epoch || held.version !== base) return false;
    const body = applyPatch(held.body, patch, maxRecordBytes);
    if (body !== undefined) this.#options.onRebuilt({ owner, epoch, version, body, signature });
    return true;
  }

  #lacks(id: RecordId): boolean {
    const { admitted, held } = this.#options;
    return admitted.get().has(id.owner) && isNewerRecord(id, held(id.owner));
  }

  #openGap(id: RecordId, waitMs: number): Gap {
    const open = this.#gaps.get(id.owner);
    if (open !== undefined) {
      if (isNewerRecord(id, open.newest)) open.newest = id;
      return open;
    }
    const gap = { newest: id, deltas: [] };
    this.#gaps.set(id.owner, gap);
    // It rejects only when gossip stops.
    this.#fill(gap, waitMs).catch(() => undefined);
    return gap;
  }

  async #fill(gap: Gap, waitMs: number): Promise<void> {
    const { clock, random, signal } = this.#options;
    const { owner } = gap.newest;
    await clock.sleep(waitMs, { signal });
    for (let attempt = 0; attempt < maxFetchAttempts && this.#lacks(gap.newest); attempt += 1) {
      const source = this.#selectSource(owner, attempt);
      if (source !== undefined) await this.#fetch(owner, source);
      if (!this.#lacks(gap.newest)) break;
      await clock.sleep(backoffMs(attempt, fetchBackoff) * (0.5 + random.next() / 2), { signal });
    }
    this.#gaps.delete(owner);
  }

  /** Every second attempt goes to a random peer, since the link to the owner may be at fault. */
  #selectSource(owner: NodeId, attempt: number): NodeId | undefined {
    const { network, random } = this.#options;
    const peers = network.connected.get();
    const mayAskOwner = attempt % 2 === 0 && peers.has(owner);
    if (mayAskOwner && random.next() * peers.size < ownerFanOut) return owner;
    return [...peers][randomBelow(random, Math.max(1, peers.size))];
  }

  async #fetch(owner: NodeId, source: NodeId): Promise<void> {
    const { network, clock, logger, held, onFetched, signal } = this.#options;
    const { epoch = 0, version = 0 } = held(owner) ?? {};
    const request = encodeGossip({ owner, epoch, version });
    using bounded = deadline(clock, { timeoutMs: fetchTimeoutMs, signal });
    try {
      const { record } = decodeFetchResponse(
        await network.request(source, fetchProtocol, request, bounded),
      );
      if (record !== undefined) onFetched(record, source);
    } catch (error) {
      logger.debug({ owner, source, error: messageOf(error) }, "record fetch failed");
    }
  }
}
