/**
 * How a browser comes by the API. It signs in once, and from then on shows two things: a cookie,
 * which no script can read, and a key, which no other port of the host is sent.
 */

/** `GET`: the {@link Door}. `POST` with `Authorization`: signs in, and answers the key. `DELETE`: signs out. */
export const sessionPath = "/session";

export const keyHeader = "skein-key";

/** A WebSocket has no headers of its own: it offers this, and {@link keySubprotocol} with the key. */
export const consoleSubprotocol = "skein-console.1";
export const keySubprotocol = "skein-key.";

/** What one signs in with. */
export type Door =
  /** A daemon: a token, proved for this machine. */
  | { readonly takes: "token"; readonly nodeId: string }
  /** `skein ui --web`: what ends the address that it has printed. */
  | { readonly takes: "ticket"; readonly isReadOnly: boolean };

/** What the holder of a token signs, to show one machine that it is his. */
export function proofText(tokenId: string, nodeId: string): string {
  return `skein api 1\n${tokenId}\n${nodeId}`;
}
