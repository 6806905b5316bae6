// Lets session affinity by client address expire.

import { type Buckets, RecentBuckets } from "../../lib/buckets.ts";
import { hash32 } from "../../lib/text-hash.ts";

/** A bucket holds the time of the last use in whole milliseconds, and the session as its fraction. */
const sessionCount = 256;

type Affinity = { readonly service: string; readonly timeoutMs: number | undefined };

/**
 * Numbers each client's sessions, so that each hashes to a replica of its own. The first session
 * has the plain hash, on which all nodes agree. A client that was forgotten returns to it.
 */
export class ClientSessions {
  readonly #own = new RecentBuckets();
  readonly #shared: () => Buckets | undefined;

  /** `shared` returns the buckets of all worker threads, if there are several. */
  constructor(shared: () => Buckets | undefined = () => undefined) {
    this.#shared = shared;
  }

  /** Records a use, and returns a hash that changes once the client was idle for the timeout. */
  hash(address: string, { service, timeoutMs }: Affinity, nowMs: number): number {
    if (timeoutMs === undefined) return hash32(address);
    let session = 0;
    (this.#shared() ?? this.#own).update(`affinity ${service} ${address}`, (stored) => {
      const usedAtMs = Math.floor(stored);
      session = (stored - usedAtMs) * sessionCount;
      if (stored > 0 && nowMs - usedAtMs > timeoutMs) session = (session + 1) % sessionCount;
      return Math.ceil(nowMs) + session / sessionCount;
    });
    return hash32(session === 0 ? address : `${address} ${session}`);
  }
}
