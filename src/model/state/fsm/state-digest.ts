/**
 * A hash of the replicated state after the entry at `index`, chained with all earlier digests.
 * Nodes compare these to detect divergence.
 */
export type StateDigest = { readonly index: number; readonly value: number };

/** The chain as stored in a snapshot, so that a restored node hashes at the same indexes. */
export type StoredDigest = {
  readonly bytesSince: number;
  readonly stateBytes: number;
  readonly last: StateDigest | undefined;
};

/** Keeps a small state from being hashed after every entry. */
const minBytesBetween = 4 * 2 ** 10;
/** Number of recent digests kept for comparison with those of peers, which arrive late. */
const maxRecentDigests = 64;

/**
 * A hash chain over the state. A digest is taken whenever the applied entries add up to the size of
 * the state. That amortizes its cost, and gives the same indexes on every node.
 */
export class DigestChain {
  #bytesSince = 0;
  #stateBytes = 0;
  #recent: readonly StateDigest[] = [];

  get last(): StateDigest | undefined {
    return this.#recent.at(-1);
  }

  /** The digest taken at an index, if it is still kept. */
  at(index: number): number | undefined {
    return this.#recent.find((digest) => digest.index === index)?.value;
  }

  /** Call after each applied entry; encodes the state only when a digest is due. */
  recordEntry(entry: { readonly index: number; readonly bytes: number }, encode: () => Uint8Array) {
    this.#bytesSince += entry.bytes;
    if (this.#bytesSince < Math.max(minBytesBetween, this.#stateBytes)) return;
    const state = encode();
    const value = hash53(state, this.last?.value ?? 0);
    this.#recent = [...this.#recent, { index: entry.index, value }].slice(-maxRecentDigests);
    this.#bytesSince = 0;
    this.#stateBytes = state.byteLength;
  }

  store(): StoredDigest {
    return { bytesSince: this.#bytesSince, stateBytes: this.#stateBytes, last: this.last };
  }

  /** Resumes the chain from a snapshot. A snapshot without a digest starts a new chain. */
  restore(stored: StoredDigest | undefined): void {
    this.#bytesSince = stored?.bytesSince ?? 0;
    this.#stateBytes = stored?.stateBytes ?? 0;
    this.#recent = stored?.last === undefined ? [] : [stored.last];
  }
}

/** A 53-bit non-cryptographic hash: two multiplicative hashes, mixed at the end. */
function hash53(bytes: Uint8Array, seed: number): number {
  let left = 0xdeadbeef ^ (seed >>> 0);
  let right = 0x41c6ce57 ^ Math.floor(seed / 2 ** 32);
  // An iterator is many times slower here, and a large state would hold up heartbeats.
  for (let offset = 0; offset < bytes.length; offset += 1) {
    const byte = bytes[offset] ?? 0;
    left = Math.imul(left ^ byte, 2_654_435_761);
    right = Math.imul(right ^ byte, 1_597_334_677);
  }
  left =
    Math.imul(left ^ (left >>> 16), 2_246_822_507) ^
    Math.imul(right ^ (right >>> 13), 3_266_489_909);
  right =
    Math.imul(right ^ (right >>> 16), 2_246_822_507) ^
    Math.imul(left ^ (left >>> 13), 3_266_489_909);
  return (right & 0x1fffff) * 2 ** 32 + (left >>> 0);
}
