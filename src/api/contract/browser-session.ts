/**
 * Browser authentication for the API. After signing in, a browser presents two credentials: a
 * cookie, which scripts cannot read, and a session key, which is not sent to other ports of the
 * host.
 */

/**
 * `GET` returns the {@link SignInMethod}. `POST` with `Authorization` signs in and returns the
 * session key. `DELETE` signs out.
 */
export const sessionPath = "/session";

export const keyHeader = "skein-key";

/**
 * A WebSocket cannot set headers, so it offers this subprotocol, and {@link keySubprotocol}
 * followed by the session key.
 */
export const execSubprotocol = "skein-console.1";
export const keySubprotocol = "skein-key.";

/** The credential that the server requires for signing in. */
export type SignInMethod =
  /** A daemon requires a token proof for its node. */
  | { readonly takes: "token"; readonly nodeId: string }
  /** `skein ui --web` requires the ticket at the end of the URL that it printed. */
  | { readonly takes: "ticket"; readonly isReadOnly: boolean };

/** Returns the text that a client signs to prove possession of a token to one node. */
export function tokenProofPayload(tokenId: string, nodeId: string): string {
  return `skein api 1\n${tokenId}\n${nodeId}`;
}
