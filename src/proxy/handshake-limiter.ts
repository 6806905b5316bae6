import { ipv6Network } from "./ip-address.ts";

/**
 * Limits connections that have not completed their handshake, per source and in total, so that one
 * host cannot lock out the others.
 */
export class HandshakeLimiter {
  readonly #limits: { readonly max: number; readonly maxPerSource: number };
  readonly #bySource = new Map<string, number>();
  #count = 0;

  constructor(limits: { readonly max: number; readonly maxPerSource: number }) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#count;
  }

  /** The number of hosts that hold a permit. */
  get sources(): number {
    return this.#bySource.size;
  }

  /** Acquires a permit and returns its idempotent release function, or undefined at the limit. */
  acquire(address: string | undefined): (() => void) | undefined {
    const source = toSourceKey(address);
    const count = this.#bySource.get(source) ?? 0;
    const { max, maxPerSource } = this.#limits;
    if (this.#count >= max || count >= maxPerSource) return undefined;
    this.#bySource.set(source, count + 1);
    this.#count += 1;
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.#release(source);
    };
  }

  #release(source: string): void {
    this.#count -= 1;
    const remaining = (this.#bySource.get(source) ?? 0) - 1;
    if (remaining > 0) this.#bySource.set(source, remaining);
    else this.#bySource.delete(source);
  }
}

/** Returns the key that identifies a host: its IPv4 address or its IPv6 /64 prefix. */
export function toSourceKey(address: string | undefined): string {
  const text = (address ?? "").replace(/^::ffff:(?=\d+\.)/, "").replace(/%.*$/, "");
  return text.includes(":") ? ipv6Network(text) : text;
}
