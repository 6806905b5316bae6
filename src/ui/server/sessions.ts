/** A browser that has signed in. */
export type Session = {
  /** With which it did. */
  readonly bearer: string;
  /** The page that did: no other may use it. */
  readonly origin: string;
  /** Aborted when it ends. */
  readonly signal: AbortSignal;
};

/** Of one token at a time; the next one ends the oldest. */
const maxPerBearer = 16;

/** Who is signed in, by the digests of their secrets. In memory only: a restart signs all out. */
export class Sessions {
  readonly #open = new Map<string, Session & { readonly over: AbortController }>();

  /** Also ends those whose tokens are not good any more, so that there are never many. */
  begin(digest: string, of: Omit<Session, "signal">, isGood: (bearer: string) => boolean): void {
    const all = [...this.#open];
    const stale = all.filter(([, { bearer }]) => !isGood(bearer));
    const own = all.filter(([, { bearer }]) => bearer === of.bearer);
    for (const [each] of [...stale, ...own.slice(0, 1 - maxPerBearer)]) this.end(each);
    const over = new AbortController();
    this.#open.set(digest, { ...of, over, signal: over.signal });
  }

  find(digest: string): Session | undefined {
    return this.#open.get(digest);
  }

  end(digest: string): void {
    this.#open.get(digest)?.over.abort();
    this.#open.delete(digest);
  }
}
