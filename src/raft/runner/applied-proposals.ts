import { Packr } from "msgpackr";
import { z } from "zod";
import { assert } from "../../lib/index.ts";

/** A retry is recognised among so many later proposals; older ones are long given up. */
export const maxAppliedProposals = 8_192;

const packr = new Packr({ useRecords: false });
/** Version 1, as earlier versions wrote it: all of it packed. */
const firstSchema = z.tuple([
  z.literal(1),
  z.array(z.tuple([z.string(), z.int().nonnegative()])).max(maxAppliedProposals),
  z.instanceof(Uint8Array),
]);
/** What it begins with: an array of three. */
const firstByte = 0x93;

/*
 * A snapshot: version u8 | table bytes u32, little-endian | table | state. The state may be large
 * and is copied once; packed with the table it was copied three times.
 */
const version = 2;
const headerBytes = 5;

/** Ids, and the index of each. */
type Table = readonly [readonly string[], readonly number[]];

/** By hand: a schema takes longer for so many than all else that a start does with them. */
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
 * The ids of the proposals applied last, each with its index. Part of the replicated state:
 * it changes with the entries alone, and a snapshot keeps the order of forgetting.
 */
export class AppliedProposals {
  #order: string[] = [];
  readonly #indexes = new Map<string, number>();

  /** Where a proposal was applied. */
  indexOf(id: string): number | undefined {
    return this.#indexes.get(id);
  }

  add(id: string, index: number): void {
    this.#order.push(id);
    this.#indexes.set(id, index);
    const forgotten = this.#order.at(-1 - maxAppliedProposals);
    if (forgotten !== undefined) this.#indexes.delete(forgotten);
    // Cut now and then: to shift the whole list for every entry would be slow.
    if (this.#order.length >= 2 * maxAppliedProposals) {
      this.#order = this.#order.slice(-maxAppliedProposals);
    }
  }

  /** A snapshot: this table in front of the state machine's own bytes. */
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

  /** Takes the table from a snapshot and gives the state machine's bytes. */
  restore(snapshot: Uint8Array): Uint8Array {
    if (snapshot[0] === firstByte) {
      const first = firstSchema.safeParse(packr.unpack(snapshot));
      assert(first.success, "a snapshot has a table of proposals and a state");
      const pairs = first.data[1];
      this.#hold([pairs.map(([id]) => id), pairs.map(([, index]) => index)]);
      return first.data[2];
    }
    const view = new DataView(snapshot.buffer, snapshot.byteOffset, snapshot.byteLength);
    assert(snapshot[0] === version, "a snapshot is of a known version");
    const end = headerBytes + view.getUint32(1, true);
    const table: unknown = packr.unpack(snapshot.subarray(headerBytes, end));
    assert(isTable(table), "a snapshot has a table of proposals and a state");
    this.#hold(table);
    return snapshot.subarray(end);
  }

  #hold([ids, indexes]: Table): void {
    this.#order = [...ids];
    this.#indexes.clear();
    for (const [place, id] of ids.entries()) this.#indexes.set(id, indexes[place] ?? 0);
  }
}
