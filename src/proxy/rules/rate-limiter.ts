import type { RouteOptions } from "../../model/spec/network/ingress-spec.ts";
import { ipv6Network } from "../ip-address.ts";

/** A client is remembered until at least so many others have come since its last request. */
export const rememberedClients = 32_768;

/** Who has one address of IPv6 has all of its /64. */
export function clientKey(address: string): string {
  return address.includes(":") ? ipv6Network(address) : address;
}

/** Buckets of tokens, each kept as one number: when it is full again. 0 for an unknown one. */
export interface Buckets {
  update(key: string, change: (fullAtMs: number) => number): void;
}

class RecentBuckets implements Buckets {
  #recent = new Map<string, number>();
  #earlier = new Map<string, number>();

  update(key: string, change: (fullAtMs: number) => number): void {
    this.#recent.set(key, change(this.#recent.get(key) ?? this.#earlier.get(key) ?? 0));
    if (this.#recent.size >= rememberedClients)
      [this.#earlier, this.#recent] = [this.#recent, new Map()];
  }
}

/** A bucket for each client. */
export class RateLimiter {
  readonly #intervalMs: number;
  readonly #aheadMs: number;
  readonly #own = new RecentBuckets();
  /** Tells its buckets among those of all routes. */
  readonly #prefix: string;

  constructor({ requests, perMs, burst }: NonNullable<RouteOptions["rateLimit"]>, route = "") {
    this.#intervalMs = perMs / requests;
    this.#aheadMs = (burst - 1) * this.#intervalMs;
    this.#prefix = `${route} ${this.#intervalMs} ${burst} `;
  }

  /** 0 when the request may pass, else the milliseconds until one may. */
  take(address: string, nowMs: number, shared?: Buckets): number {
    let waitMs = 0;
    (shared ?? this.#own).update((shared ? this.#prefix : "") + clientKey(address), (knownMs) => {
      const fullAtMs = Math.max(nowMs, knownMs);
      // To the microsecond: sums of fractions must not cost the last request of a burst.
      waitMs = Math.max(0, Math.round((fullAtMs - nowMs - this.#aheadMs) * 1_000) / 1_000);
      return waitMs > 0 ? fullAtMs : fullAtMs + this.#intervalMs;
    });
    return waitMs;
  }
}
