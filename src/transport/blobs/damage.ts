import type { NodeId } from "../../lib/index.ts";
import { digestSchema } from "../../lib/piece.ts";
import { PeerCodec, type PeerNetwork } from "../index.ts";
import type { PieceStore } from "./piece-store.ts";

/**
 * Pieces are sent unchecked, so it is the receiver who finds one damaged. Unless its holder learns
 * of that, it goes on saying that it has the piece, and nobody ever sends it again.
 */
const protocol = "/skein/content-check/1";
const codec = new PeerCodec();

export function serveChecks(store: PieceStore, network: PeerNetwork): void {
  network.handle(protocol, async (_from, body, { signal }) => {
    // A store removes what it finds damaged at the end.
    for await (const _ of store.read(digestSchema.parse(codec.unpack(body))))
      signal.throwIfAborted();
    return codec.pack({});
  });
}

/** Whatever the holder finds, the asker has to look elsewhere. */
export async function askToCheck(
  holder: NodeId,
  digest: string,
  { network, signal }: { readonly network: PeerNetwork; readonly signal: AbortSignal },
): Promise<void> {
  await network.request(holder, protocol, codec.pack(digest), { signal }).catch(() => undefined);
}
