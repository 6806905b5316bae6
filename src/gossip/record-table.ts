import type { NodeId } from "../lib/index.ts";
import { withEntry } from "../lib/persistent-map.ts";

/**
 * The state that a member publishes about itself, opaque to gossip. The higher `(epoch, version)`
 * wins; clocks play no part.
 */
export type StateRecord = {
  readonly owner: NodeId;
  /** The owner's incarnation when its process started. */
  readonly epoch: number;
  readonly version: number;
  readonly body: Uint8Array;
  /** The owner's signature over all other fields, so that a relaying member cannot alter them. */
  readonly signature: Uint8Array;
};

export type RecordId = Omit<StateRecord, "body" | "signature">;

/** Returns the bytes that the owner signs. The first line is a domain separator. */
export function recordSigningBytes({
  owner,
  epoch,
  version,
  body,
}: Omit<StateRecord, "signature">) {
  return Buffer.concat([Buffer.from(`skein-record 1\n${owner}\n${epoch}\n${version}\n`), body]);
}

export function isNewerRecord(a: RecordId, b: RecordId | undefined): boolean {
  if (b === undefined) return true;
  return a.epoch === b.epoch ? a.version > b.version : a.epoch > b.epoch;
}

/** Keeps the newest record of each owner. */
export function selectNewestRecords(records: readonly StateRecord[]): readonly StateRecord[] {
  const newest = new Map<NodeId, StateRecord>();
  for (const record of records) {
    if (isNewerRecord(record, newest.get(record.owner))) newest.set(record.owner, record);
  }
  return [...newest.values()];
}

/** The newest record of each owner. */
export class RecordTable {
  #records: ReadonlyMap<NodeId, StateRecord> = new Map();
  #owners: ReadonlySet<NodeId> | undefined;

  get records(): ReadonlyMap<NodeId, StateRecord> {
    return this.#records;
  }

  /** Stores the record if it is newer. Returns whether it was stored. */
  put(record: StateRecord): boolean {
    if (this.#owners?.has(record.owner) === false) return false;
    if (!isNewerRecord(record, this.#records.get(record.owner))) return false;
    this.#records = withEntry(this.#records, record.owner, record);
    return true;
  }

  /** Drops the records of all other owners and rejects them from now on. */
  keepOnly(owners: ReadonlySet<NodeId>): boolean {
    this.#owners = owners;
    const kept = new Map([...this.#records].filter(([owner]) => owners.has(owner)));
    if (kept.size === this.#records.size) return false;
    this.#records = kept;
    return true;
  }

  digest(): readonly RecordId[] {
    return [...this.#records.values()].map(({ owner, epoch, version }) => ({
      owner,
      epoch,
      version,
    }));
  }

  /** Returns the records that a peer with this digest lacks. */
  newerThan(digest: readonly RecordId[]): readonly StateRecord[] {
    const known = new Map(digest.map((id) => [id.owner, id]));
    return [...this.#records.values()].filter((record) =>
      isNewerRecord(record, known.get(record.owner)),
    );
  }
}
