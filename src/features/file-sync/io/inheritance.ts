import { z } from "zod";
import type { NodeId } from "../../../lib/index.ts";
import { pieceSchema } from "../../../lib/piece.ts";
import type { Content } from "../../../transport/blobs/index.ts";
import { PeerCodec, type PeerNetwork } from "../../../transport/index.ts";
import { type Entry, encodeListing } from "../index.ts";
import { readListing } from "./pieces.ts";
import type { Receipts } from "./receipts.ts";

const receiptProtocol = "/skein/delivery-receipt/1";
const questionSchema = z.object({ volume: z.string().max(255) });
const answerSchema = z.object({ index: z.int(), listing: pieceSchema }).nullable();
const codec = new PeerCodec();
const answerMs = 5_000;

type Wanted = { readonly signal: AbortSignal };

/** What was last delivered to a volume of this name on any node; undefined where none knows. */
export type Inherit = (volume: string, wanted: Wanted) => Promise<readonly Entry[] | undefined>;

/** A volume that was copied or imported comes without its receipt: the nodes tell each other. */
export function shareReceipts(
  receipts: Receipts,
  { network, content }: { readonly network: PeerNetwork; readonly content: Content },
  members: () => Iterable<NodeId>,
): Inherit {
  async function answer(volume: string, wanted: Wanted) {
    const { index, entries = [] } = (await receipts.read(volume)) ?? {};
    if (index === undefined) return null;
    return { index, listing: await content.put([encodeListing(entries)], wanted) };
  }
  async function ask(node: NodeId, volume: string, wanted: Wanted) {
    const signal = AbortSignal.any([wanted.signal, AbortSignal.timeout(answerMs)]);
    const body = await network.request(node, receiptProtocol, codec.pack({ volume }), { signal });
    return answerSchema.parse(codec.unpack(body));
  }
  network.handle(receiptProtocol, async (_, body, wanted) =>
    codec.pack(await answer(questionSchema.parse(codec.unpack(body)).volume, wanted)),
  );
  return async (volume, wanted) => {
    const others = [...members()].filter((node) => node !== network.self);
    const asked = others.map((node) => ask(node, volume, wanted).catch(() => null));
    const answers = await Promise.all([answer(volume, wanted), ...asked]);
    wanted.signal.throwIfAborted();
    const [newest] = answers.filter((each) => each !== null).sort((a, b) => b.index - a.index);
    return newest && (await readListing(content, newest.listing, wanted));
  };
}
