// Per-client rate limiting with token buckets.

import { type Buckets, RecentBuckets } from "../../lib/buckets.ts";
import type { RouteOptions } from "../../model/spec/network/ingress-spec.ts";
import { ipv6Network } from "../ip-address.ts";

/** Groups IPv6 clients by /64, since one client controls the whole prefix. */
export function clientKey(address: string): string {
  return address.includes(":") ? ipv6Network(address) : address;
}

/** Limits the requests of each client to one route. A bucket is the time at which it is full again. */
export class RateLimiter {
  readonly #intervalMs: number;
  readonly #aheadMs: number;
  readonly #own = new RecentBuckets();
  /** Namespaces this route's keys in the shared buckets. */
  readonly #prefix: string;

  constructor({ requests, perMs, burst }: NonNullable<RouteOptions["rateLimit"]>, route = "") {
    this.#intervalMs = perMs / requests;
    this.#aheadMs = (burst - 1) * this.#intervalMs;
    this.#prefix = `${route} ${this.#intervalMs} ${burst} `;
  }

  /** Takes a token and returns 0, or returns the milliseconds until one is available. */
  take(address: string, nowMs: number, shared?: Buckets): number {
    let waitMs = 0;
    (shared ?? this.#own).update((shared ? this.#prefix : "") + clientKey(address), (knownMs) => {
      const fullAtMs = Math.max(nowMs, knownMs);
      // Round to microseconds, so that floating point error cannot reject a burst's last request.
      waitMs = Math.max(0, Math.round((fullAtMs - nowMs - this.#aheadMs) * 1_000) / 1_000);
      return waitMs > 0 ? fullAtMs : fullAtMs + this.#intervalMs;
    });
    return waitMs;
  }
}
