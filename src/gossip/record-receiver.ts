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
  /** This node's slowdown, which multiplies all waits. */
  readonly slowdown: () => number;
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
  /** The deltas of the current batch by owner, in the order of their arrival. */
  readonly #batch = new Map<NodeId, RecordDelta[]>();

  constructor(options: Options) {
    this.#options = options;
    options.network.handle(fetchProtocol, async (_, body) => {
      const known = decodeFetchRequest(body);
      const record = options.held(known.owner);
      return encodeGossip(record && isNewerRecord(record, known) ? { record } : {});
    });
  }

  /** Keeps a delta until the next call of {@link applyBatch}. */
  addToBatch(owner: NodeId, delta: RecordDelta): void {
    const deltas = this.#batch.getOrInsert(owner, []);
    deltas.push(delta);
    if (deltas.length >= maxWaitingDeltas) this.#applyBatchOf(owner, deltas);
  }

  applyBatch(): void {
    for (const [owner, deltas] of this.#batch) this.#applyBatchOf(owner, deltas);
  }

  #applyBatchOf(owner: NodeId, deltas: readonly RecordDelta[]): void {
    this.#batch.delete(owner);
    if (deltas.length > 1) this.#applyChain(owner, deltas);
    // Those that the chain has covered cost nothing here, since their base is no longer held.
    for (const delta of deltas) this.#onDelta(owner, delta);
  }

  /** Applies consecutive deltas with one signature check, since the last signs the whole record. */
  #applyChain(owner: NodeId, deltas: readonly RecordDelta[]): void {
    const held = this.#options.held(owner);
    if (held === undefined) return;
    let newest = held;
    for (const delta of deltas) {
      if (isBaseOf(newest, delta)) newest = rebuild(newest, delta) ?? newest;
    }
    if (newest !== held) this.#options.onRebuilt(newest);
  }

  #onDelta(owner: NodeId, delta: RecordDelta): void {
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
  #apply(owner: NodeId, delta: RecordDelta): boolean {
    const held = this.#options.held(owner);
    if (held === undefined || !isBaseOf(held, delta)) return false;
    const record = rebuild(held, delta);
    if (record !== undefined) this.#options.onRebuilt(record);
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
    const { clock, random, slowdown, signal } = this.#options;
    const { owner } = gap.newest;
    await clock.sleep(waitMs * slowdown(), { signal });
    for (let attempt = 0; attempt < maxFetchAttempts && this.#lacks(gap.newest); attempt += 1) {
      const source = this.#selectSource(owner, attempt);
      if (source !== undefined) await this.#fetch(owner, source);
      if (!this.#lacks(gap.newest)) break;
      const pauseMs = backoffMs(attempt, fetchBackoff) * slowdown();
      await clock.sleep(pauseMs * (0.5 + random.next() / 2), { signal });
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
    const { network, clock, logger, held, onFetched, slowdown, signal } = this.#options;
    const { epoch = 0, version = 0 } = held(owner) ?? {};
    const request = encodeGossip({ owner, epoch, version });
    using bounded = deadline(clock, { timeoutMs: fetchTimeoutMs * slowdown(), signal });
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

function isBaseOf(record: StateRecord, delta: RecordDelta): boolean {
  return record.epoch === delta.epoch && record.version === delta.base;
}

/** Returns undefined if the patch is invalid. The signature is not checked. */
function rebuild(base: StateRecord, delta: RecordDelta): StateRecord | undefined {
  const { epoch, version, patch, signature } = delta;
  const body = applyPatch(base.body, patch, maxRecordBytes);
  return body && { owner: base.owner, epoch, version, body, signature };
}
