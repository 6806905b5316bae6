import type { Grant } from "../../model/state/index.ts";

/** At the metrics, and only there, a proof counts that was made for those of all machines. */
export type TokenUse = { readonly isForMetrics: boolean };

/** Who may use the API from other machines, and until when. */
export interface ApiAccess {
  /** Why this bearer token does not allow it now; undefined when it does. */
  refusalOf(bearer: string | undefined, use?: TokenUse): string | undefined;
  /** What the token of this id allows; undefined where it is gone. */
  grantOf(tokenId: string): Grant | undefined;
  /**
   * Calls `onEnd` with the reason once the token of this id, which was good, allows it no more:
   * what it has opened ends then. Returns the undo.
   */
  watch(tokenId: string, onEnd: (reason: string) => void): () => void;
}
