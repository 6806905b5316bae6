/** The dashboard session of a signed-in browser. */
export type BrowserSession = {
  /** The credential that it signed in with. */
  readonly bearer: string;
  /** Only this origin may use the session. */
  readonly origin: string;
  /** Aborts when the session ends. */
  readonly signal: AbortSignal;
};

/** A further sign-in with the same token ends its oldest session. */
const maxPerBearer = 16;

/** Sessions by the digest of their secrets. Kept in memory, so a restart signs everyone out. */
export class SessionStore {
  readonly #open = new Map<string, BrowserSession & { readonly controller: AbortController }>();

  /** Also ends the sessions of invalid tokens, which bounds their number. */
  begin(
    digest: string,
    session: Omit<BrowserSession, "signal">,
    isValid: (bearer: string) => boolean,
  ): void {
    const all = [...this.#open];
    const stale = all.filter(([, { bearer }]) => !isValid(bearer));
    const own = all.filter(([, { bearer }]) => bearer === session.bearer);
    for (const [each] of [...stale, ...own.slice(0, 1 - maxPerBearer)]) this.end(each);
    const controller = new AbortController();
    this.#open.set(digest, { ...session, controller, signal: controller.signal });
  }

  find(digest: string): BrowserSession | undefined {
    return this.#open.get(digest);
  }

  end(digest: string): void {
    this.#open.get(digest)?.controller.abort();
    this.#open.delete(digest);
  }
}
