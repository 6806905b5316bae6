import type { NodeId } from "../lib/index.ts";

/** Signs data and verifies its author, regardless of which node relayed it. */
export interface NodeSigner {
  /** Signs with this node's key. */
  sign(bytes: Uint8Array): Uint8Array;
  /** Whether the author signed exactly these bytes. False for a malformed signature. */
  verify(author: NodeId, bytes: Uint8Array, signature: Uint8Array): boolean;
}
