// The data that the inline bootstrap script passes to the main bundle.

import type { SignInMethod } from "../../../api/contract/index.ts";

/** A request that was started before the main bundle loaded. */
export type PrefetchedRequest = {
  readonly response: Promise<Response>;
  readonly controller: AbortController;
};

/** Passed through a global, because `bootstrap.ts` and the main bundle share no module. */
export type Preload = {
  /** The session key, if there is a session. */
  readonly key: string | undefined;
  /** Why the ticket in the URL was rejected, or empty. */
  readonly signInError: string;
  readonly authMethod: Promise<SignInMethod>;
  /** GET requests made with that key, by path. Each is consumed once. */
  readonly prefetched: Map<string, PrefetchedRequest>;
};

declare global {
  var skeinPreload: Promise<Preload>;
}
