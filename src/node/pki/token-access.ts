// Authenticates API tokens, and ends open requests when their token expires or is revoked.

import type { ApiAccess, TokenUse } from "../../api/server/access.ts";
import {
  checkTokenValidity,
  type Grant,
  grantOf,
  type TokenRefusal,
} from "../../model/state/index.ts";
import { findTokenWarning } from "../../model/state/token-expiry.ts";
import type { NodeContext } from "../context.ts";
import { verifyApiToken } from "./tokens.ts";

/** Recheck at least this often, in case the wall clock is set. */
const maxSleepMs = 60_000;

type TokenAccessOptions = Pick<NodeContext, "self" | "state" | "clock"> & {
  /** The wall-clock time against which a token's expiry is checked. */
  readonly now: (tokenId: string) => number;
};

export class TokenAccess implements ApiAccess {
  readonly #options: TokenAccessOptions;

  constructor(options: TokenAccessOptions) {
    this.#options = options;
  }

  checkToken(bearer: string | undefined, use?: TokenUse): TokenRefusal | undefined {
    const { self, state, now } = this.#options;
    const [tokenId = ""] = bearer?.split(".") ?? [];
    return verifyApiToken(state.get(), bearer, { self, nowMs: now(tokenId), ...use });
  }

  findGrant(tokenId: string): Grant | undefined {
    return grantOf(this.#options.state.get().tokens.get(tokenId));
  }

  findWarning(tokenId: string): string | undefined {
    const { state, now } = this.#options;
    const token = state.get().tokens.get(tokenId);
    return token && findTokenWarning(state.get(), token, now(tokenId));
  }

  watch(tokenId: string, onEnd: (reason: TokenRefusal) => void): () => void {
    const { state, now } = this.#options;
    const controller = new AbortController();
    const check = () => {
      const reason = checkTokenValidity(state.get().tokens.get(tokenId), now(tokenId));
      if (reason === undefined || controller.signal.aborted) return;
      controller.abort();
      onEnd(reason);
    };
    controller.signal.addEventListener("abort", state.subscribe(check), { once: true });
    void this.#checkAtExpiry(tokenId, check, controller.signal);
    return () => controller.abort();
  }

  async #checkAtExpiry(tokenId: string, check: () => void, signal: AbortSignal): Promise<void> {
    const { state, now, clock } = this.#options;
    while (!signal.aborted) {
      const remainingMs = (state.get().tokens.get(tokenId)?.expiresAtMs ?? 0) - now(tokenId);
      await clock
        .sleep(Math.min(Math.max(remainingMs, 1), maxSleepMs), { signal })
        .catch(() => undefined);
      check();
    }
  }
}
