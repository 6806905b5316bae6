import { addressBits } from "../../spec/index.ts";
import type { RouteOptions } from "../../spec/ingress-spec.ts";

/** A client is remembered until at least so many others have come since its last request. */
export const rememberedClients = 32_768;

/** Who has one address of IPv6 has all of its /64. */
export function clientKey(address: string): string {
  return address.includes(":") ? `${(addressBits(address) ?? 0n) >> 64n}` : address;
}

/** A bucket of tokens for each client, kept as one number: when it is full again. */
export class RateLimiter {
  readonly #intervalMs: number;
  readonly #aheadMs: number;
  #recent = new Map<string, number>();
  #earlier = new Map<string, number>();

  constructor({ requests, perMs, burst }: NonNullable<RouteOptions["rateLimit"]>) {
    this.#intervalMs = perMs / requests;
    this.#aheadMs = (burst - 1) * this.#intervalMs;
  }

  /** 0 when the request may pass, else the milliseconds until one may. */
  take(address: string, nowMs: number): number {
    const key = clientKey(address);
    const fullAtMs = Math.max(nowMs, this.#recent.get(key) ?? this.#earlier.get(key) ?? nowMs);
    // To the microsecond: sums of fractions must not cost the last request of a burst.
    const waitMs = Math.max(0, Math.round((fullAtMs - nowMs - this.#aheadMs) * 1_000) / 1_000);
    this.#recent.set(key, waitMs > 0 ? fullAtMs : fullAtMs + this.#intervalMs);
    if (this.#recent.size >= rememberedClients)
      [this.#earlier, this.#recent] = [this.#recent, new Map()];
    return waitMs;
  }
}
