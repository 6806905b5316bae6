// Deduplicates retried proposals, and stores the deduplication table in snapshots.

import { Packr } from "msgpackr";
import { z } from "zod";
import { assert } from "../../lib/index.ts";

/** Size of the deduplication window. Older proposals have long timed out. */
export const maxAppliedProposals = 8_192;

const packr = new Packr({ useRecords: false });
/** Snapshot version 1, written by earlier releases as a single msgpack value. */
const v1Schema = z.tuple([
  z.literal(1),
  z.array(z.tuple([z.string(), z.int().nonnegative()])).max(maxAppliedProposals),
  z.instanceof(Uint8Array),
]);
/** First byte of version 1: the msgpack tag of a three-element array. */
const v1FirstByte = 0x93;

/*
 * Snapshot layout: version u8 | table bytes u32, little-endian | table | state.
 * The state may be large. This copies it once, where packing it with the table takes three copies.
 */
const version = 2;
const headerBytes = 5;

/** Proposal ids and their log indexes, as parallel arrays. */
type Table = readonly [readonly string[], readonly number[]];

/** Validates without zod, which would dominate the startup cost of a table this large. */
function isTable(value: unknown): value is Table {
  if (!Array.isArray(value)) return false;
  const [ids, indexes] = value;
  return (
    Array.isArray(ids) &&
    Array.isArray(indexes) &&
    ids.length === indexes.length &&
    ids.length <= maxAppliedProposals &&
    ids.every((id) => typeof id === "string") &&
    indexes.every((index) => Number.isSafeInteger(index) && index >= 0)
  );
}

/**
 * The ids and indexes of the most recently applied proposals. This is replicated state: only
 * entries change it, and snapshots preserve the eviction order.
 */
export class AppliedProposals {
  #order: string[] = [];
  readonly #indexes = new Map<string, number>();

  /** Returns the index at which a proposal was applied. */
  indexOf(id: string): number | undefined {
    return this.#indexes.get(id);
  }

  add(id: string, index: number): void {
    this.#order.push(id);
    this.#indexes.set(id, index);
    const evicted = this.#order.at(-1 - maxAppliedProposals);
    if (evicted !== undefined) this.#indexes.delete(evicted);
    // Trim in batches, since shifting the array for every entry would be slow.
    if (this.#order.length >= 2 * maxAppliedProposals) {
      this.#order = this.#order.slice(-maxAppliedProposals);
    }
  }

  /** Builds a snapshot from this table and the state machine's bytes, which may also be appended. */
  encode(state: Uint8Array): Uint8Array {
    const ids = this.#order.slice(-maxAppliedProposals);
    const table = packr.pack([ids, ids.map((id) => this.#indexes.get(id) ?? 0)]);
    const snapshot = Buffer.allocUnsafeSlow(headerBytes + table.byteLength + state.byteLength);
    snapshot.writeUInt8(version);
    snapshot.writeUInt32LE(table.byteLength, 1);
    snapshot.set(table, headerBytes);
    snapshot.set(state, headerBytes + table.byteLength);
    return snapshot;
  }

  /** Restores the table from a snapshot and returns the state machine's bytes. */
  restore(snapshot: Uint8Array): Uint8Array {
    if (snapshot[0] === v1FirstByte) {
      const v1 = v1Schema.safeParse(packr.unpack(snapshot));
      assert(v1.success, "a snapshot has a table of proposals and a state");
      const pairs = v1.data[1];
      this.#load([pairs.map(([id]) => id), pairs.map(([, index]) => index)]);
      return v1.data[2];
    }
    const view = new DataView(snapshot.buffer, snapshot.byteOffset, snapshot.byteLength);
    assert(snapshot[0] === version, "a snapshot has a known version");
    const end = headerBytes + view.getUint32(1, true);
    const table: unknown = packr.unpack(snapshot.subarray(headerBytes, end));
    assert(isTable(table), "a snapshot has a table of proposals and a state");
    this.#load(table);
    return snapshot.subarray(end);
  }

  #load([ids, indexes]: Table): void {
    this.#order = [...ids];
    this.#indexes.clear();
    for (const [i, id] of ids.entries()) this.#indexes.set(id, indexes[i] ?? 0);
  }
}
