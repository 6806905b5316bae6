// The peer RPC that fetches a volume's merge base from the node that last synced it.

import { z } from "zod";
import type { Abortable } from "../../../lib/async.ts";
import { blobRefSchema } from "../../../lib/blob-ref.ts";
import type { NodeId } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import { encodeListing, type FileEntry } from "../listing-format.ts";
import { readListing } from "./read-packs.ts";
import type { SyncStateStore } from "./sync-state.ts";

export const syncStateProtocol = unaryProtocol({
  id: "/skein/delivery-receipt/1",
  request: z.object({ volume: z.string().max(255) }),
  response: z.object({ index: z.int(), listing: blobRefSchema }).nullable(),
  timeoutMs: 5_000,
});

/** Returns the files last synced to the named volume on any node, or undefined if no node knows. */
export type FetchMergeBase = (
  volume: string,
  options: Abortable,
) => Promise<readonly FileEntry[] | undefined>;

/** Shares sync state between nodes, because a copied or imported volume arrives without it. */
export function serveSyncState(
  syncStates: SyncStateStore,
  { network, clock, content }: Pick<NodeContext, "network" | "clock" | "content">,
  members: () => Iterable<NodeId>,
): FetchMergeBase {
  async function readLocal({ volume }: { readonly volume: string }, options: Abortable) {
    const { index, entries = [] } = (await syncStates.read(volume)) ?? {};
    if (index === undefined) return null;
    return { index, listing: await content.put([encodeListing(entries)], options) };
  }
  const request = serveUnary({ network, clock }, syncStateProtocol, readLocal);
  return async (volume, options) => {
    const others = [...members()].filter((node) => node !== network.self);
    const requests = others.map((node) => request(node, { volume }, options).catch(() => null));
    const responses = await Promise.all([readLocal({ volume }, options), ...requests]);
    options.signal.throwIfAborted();
    const [newest] = responses.filter((each) => each !== null).sort((a, b) => b.index - a.index);
    return newest && (await readListing(content, newest.listing, options));
  };
}
