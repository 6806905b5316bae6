// Keeps the nonces that an ACME issuer sends with its responses (RFC 8555, section 6.5).

const maxNonces = 32;
/** Issuers forget unused nonces. An expired one would only cost a repeated request. */
const maxAgeMs = 30_000;

type Entry = { readonly origin: string; readonly nonce: string; readonly sinceMs: number };

/**
 * The ACME library asks for a new nonce before every request. With several orders at once, that
 * exceeds Let's Encrypt's limit of 20 such requests a second.
 */
export class NoncePool {
  #entries: Entry[] = [];

  add(url: string, nonce: string): void {
    const entry = { origin: new URL(url).origin, nonce, sinceMs: performance.now() };
    this.#entries = [...this.#entries, entry].slice(-maxNonces);
  }

  /** Removes and returns the newest nonce from the issuer at this URL. */
  take(url: string): string | undefined {
    const { origin } = new URL(url);
    const entry = this.#entries.findLast((candidate) => candidate.origin === origin);
    if (entry === undefined || performance.now() - entry.sinceMs > maxAgeMs) return undefined;
    this.#entries = this.#entries.filter((other) => other !== entry);
    return entry.nonce;
  }
}
