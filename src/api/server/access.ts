// The interface through which the API server authenticates tokens.

import type { AccountName } from "../../model/state/accounts/account-name.ts";
import type { AccessRequest } from "../../model/state/accounts/accounts.ts";
import { describeTokenRefusal } from "../../model/state/authority.ts";
import type { Grant, TokenRefusal } from "../../model/state/index.ts";
import { ApiError } from "../contract/problem.ts";

/** Only the metrics endpoint accepts a proof that is valid for all nodes. */
export type TokenUse = { readonly isForMetrics: boolean };

/** Authenticates remote API clients. */
export interface ApiAccess {
  /** Returns why the bearer token is rejected, or undefined if it is valid. */
  checkToken(bearer: string | undefined, use?: TokenUse): TokenRefusal | undefined;
  /** Returns the token's permissions, or undefined if the token no longer exists. */
  findGrant(tokenId: string): Grant | undefined;
  /** Returns why a valid token will soon stop working, if it will. */
  findWarning?(tokenId: string): string | undefined;
  /**
   * Calls `onEnd` when a valid token becomes invalid, so that its open streams can be closed.
   * Returns a function that unsubscribes.
   */
  watch(tokenId: string, onEnd: (reason: TokenRefusal) => void): () => void;
}

/** A pod that calls the Kubernetes API. Its roles decide each request, in place of a token's grant. */
export interface PodCaller {
  readonly account: AccountName;
  authorize(request: AccessRequest): Grant | undefined;
  /** Like `authorize`, but also ends the current response when the result changes. */
  begin(request: AccessRequest): Grant | undefined;
}

export function tokenError(refusal: TokenRefusal): ApiError {
  const { message, ...fields } = describeTokenRefusal(refusal);
  return new ApiError("unauthorized", message, fields);
}
