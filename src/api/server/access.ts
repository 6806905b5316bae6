import type { Grant, TokenRefusal } from "../../model/state/index.ts";
import { ApiError } from "../contract/problem.ts";

/** At the metrics, and only there, a proof counts that was made for those of all machines. */
export type TokenUse = { readonly isForMetrics: boolean };

/** Who may use the API from other machines, and until when. */
export interface ApiAccess {
  /** Why this bearer token does not allow it now; undefined when it does. */
  refusalOf(bearer: string | undefined, use?: TokenUse): TokenRefusal | undefined;
  /** What the token of this id allows; undefined where it is gone. */
  grantOf(tokenId: string): Grant | undefined;
  /**
   * Calls `onEnd` with the reason once the token of this id, which was good, allows it no more:
   * what it has opened ends then. Returns the undo.
   */
  watch(tokenId: string, onEnd: (reason: TokenRefusal) => void): () => void;
}

const adminRemedy =
  "Set SKEIN_TOKEN to one of the least ROLE that you need (viewer, deploy or admin), made on a member with: `skein token create --role ROLE`";

/** Clients that do not use SKEIN_TOKEN show `details.summary` with a remedy of their own. */
export function tokenError({ summary, mayBeAdmin }: TokenRefusal): ApiError {
  const message = mayBeAdmin ? `${summary} ${adminRemedy}` : summary;
  return new ApiError("unauthorized", message, { reason: "token_refused", details: { summary } });
}
