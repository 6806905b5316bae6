import type { Steps } from "../../../lib/steps.ts";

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
/** A smaller state is hashed at once, in a few milliseconds. */
const stepBytes = 256 * 2 ** 10;
/** While a digest is incomplete, each entry hashes this multiple of its own size. At least 1. */
const hashedPerEntryByte = 4;

/**
 * A hash chain over the state. A digest is taken whenever the applied entries add up to the size of
 * the state. That amortizes its cost, and gives the same indexes on every node.
 *
 * Hashing a large state at once would hold up heartbeats, so the following entries share that work.
 * Its digest appears only after them, and not while the log is idle.
 */
export class DigestChain {
  #bytesSince = 0;
  #stateBytes = 0;
  #recent: readonly StateDigest[] = [];
  #pending: PendingDigest | undefined;

  get last(): StateDigest | undefined {
    return this.#recent.at(-1);
  }

  /** The digest taken at an index, if it is still kept. */
  at(index: number): number | undefined {
    return this.#recent.find((digest) => digest.index === index)?.value;
  }

  /** Call after each applied entry; encodes the state only when a digest is due. */
  recordEntry(
    entry: { readonly index: number; readonly bytes: number },
    encode: () => Iterable<Uint8Array>,
  ): void {
    this.#bytesSince += entry.bytes;
    this.#advance();
    // Hashing stays ahead of the entries, so no digest can be due while one is pending.
    if (this.#pending !== undefined) return;
    if (this.#bytesSince < Math.max(minBytesBetween, this.#stateBytes)) return;
    this.#pending = new PendingDigest(entry.index, encode(), this.last?.value ?? 0);
    this.#bytesSince = 0;
    this.#advance();
  }

  #advance(): void {
    const pending = this.#pending;
    if (pending === undefined) return;
    const digest = pending.hashUpTo(stepBytes + hashedPerEntryByte * this.#bytesSince);
    if (digest === undefined) return;
    this.#recent = [...this.#recent, digest].slice(-maxRecentDigests);
    this.#stateBytes = pending.hashedBytes;
    this.#pending = undefined;
  }

  /** Returns the chain as of the first step, including a digest that is still pending. */
  *store(): Steps<StoredDigest> {
    const bytesSince = this.#bytesSince;
    const pending = this.#pending;
    if (pending === undefined) return { bytesSince, stateBytes: this.#stateBytes, last: this.last };
    for (;;) {
      const last = pending.hashUpTo(pending.hashedBytes + stepBytes);
      if (last !== undefined) return { bytesSince, stateBytes: pending.hashedBytes, last };
      yield;
    }
  }

  /** Resumes the chain from a snapshot. A snapshot without a digest starts a new chain. */
  restore(stored: StoredDigest | undefined): void {
    this.#pending = undefined;
    this.#bytesSince = stored?.bytesSince ?? 0;
    this.#stateBytes = stored?.stateBytes ?? 0;
    this.#recent = stored?.last === undefined ? [] : [stored.last];
  }
}

/** A 53-bit non-cryptographic hash in progress: two multiplicative hashes, mixed at the end. */
class PendingDigest {
  hashedBytes = 0;
  readonly #index: number;
  readonly #chunks: Iterator<Uint8Array>;
  #left: number;
  #right: number;
  #result: StateDigest | undefined;

  constructor(index: number, chunks: Iterable<Uint8Array>, seed: number) {
    this.#index = index;
    this.#chunks = chunks[Symbol.iterator]();
    this.#left = 0xdeadbeef ^ (seed >>> 0);
    this.#right = 0x41c6ce57 ^ Math.floor(seed / 2 ** 32);
  }

  /** Continues to this offset. Returns the digest once the state has ended. */
  hashUpTo(offset: number): StateDigest | undefined {
    while (this.#result === undefined && this.hashedBytes < offset) {
      const chunk = this.#chunks.next();
      if (chunk.done) this.#result = { index: this.#index, value: this.#finish() };
      else this.#add(chunk.value);
    }
    return this.#result;
  }

  #add(bytes: Uint8Array): void {
    let left = this.#left;
    let right = this.#right;
    // An iterator is many times slower here.
    for (let offset = 0; offset < bytes.length; offset += 1) {
      const byte = bytes[offset] ?? 0;
      left = Math.imul(left ^ byte, 2_654_435_761);
      right = Math.imul(right ^ byte, 1_597_334_677);
    }
    this.#left = left;
    this.#right = right;
    this.hashedBytes += bytes.length;
  }

  #finish(): number {
    const left = mix(this.#left, this.#right);
    const right = mix(this.#right, left);
    return (right & 0x1fffff) * 2 ** 32 + (left >>> 0);
  }
}

function mix(own: number, other: number): number {
  return (
    Math.imul(own ^ (own >>> 16), 2_246_822_507) ^ Math.imul(other ^ (other >>> 13), 3_266_489_909)
  );
}
