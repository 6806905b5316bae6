// The peer RPC that fetches a volume's merge base from the node that last synced it.

import { z } from "zod";
import type { Abortable } from "../../../lib/async.ts";
import type { NodeId } from "../../../lib/index.ts";
import { pieceSchema } from "../../../lib/piece.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import { type Entry, encodeListing } from "../index.ts";
import { readListing } from "./pieces.ts";
import type { Receipts } from "./receipts.ts";

export const receiptProtocol = unaryProtocol({
  id: "/skein/delivery-receipt/1",
  request: z.object({ volume: z.string().max(255) }),
  response: z.object({ index: z.int(), listing: pieceSchema }).nullable(),
  timeoutMs: 5_000,
});

/** Returns the files last synced to the named volume on any node, or undefined if no node knows. */
export type Inherit = (volume: string, wanted: Abortable) => Promise<readonly Entry[] | undefined>;

/** Shares sync state between nodes, because a copied or imported volume arrives without it. */
export function shareReceipts(
  receipts: Receipts,
  { network, clock, content }: Pick<NodeContext, "network" | "clock" | "content">,
  members: () => Iterable<NodeId>,
): Inherit {
  async function answer({ volume }: { readonly volume: string }, wanted: Abortable) {
    const { index, entries = [] } = (await receipts.read(volume)) ?? {};
    if (index === undefined) return null;
    return { index, listing: await content.put([encodeListing(entries)], wanted) };
  }
  const ask = serveUnary({ network, clock }, receiptProtocol, answer);
  return async (volume, wanted) => {
    const others = [...members()].filter((node) => node !== network.self);
    const asked = others.map((node) => ask(node, { volume }, wanted).catch(() => null));
    const answers = await Promise.all([answer({ volume }, wanted), ...asked]);
    wanted.signal.throwIfAborted();
    const [newest] = answers.filter((each) => each !== null).sort((a, b) => b.index - a.index);
    return newest && (await readListing(content, newest.listing, wanted));
  };
}
