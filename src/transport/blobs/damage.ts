import { z } from "zod";
import type { Abortable } from "../../lib/async.ts";
import type { NodeId } from "../../lib/index.ts";
import { digestSchema } from "../../lib/piece.ts";
import { type RpcHost, serveUnary, unaryClient, unaryProtocol } from "../index.ts";
import type { PieceStore } from "./piece-store.ts";

/**
 * Pieces are sent unchecked, so it is the receiver who finds one damaged. Unless its holder learns
 * of that, it goes on saying that it has the piece, and nobody ever sends it again.
 */
export const checkProtocol = unaryProtocol({
  id: "/skein/content-check/1",
  request: digestSchema,
  response: z.object({}),
});

export function serveChecks(store: PieceStore, host: RpcHost): void {
  serveUnary(host, checkProtocol, async (digest, { signal }) => {
    // A store removes what it finds damaged at the end.
    for await (const _ of store.read(digest)) signal.throwIfAborted();
    return {};
  });
}

/** Whatever the holder finds, the asker has to look elsewhere. */
export async function askToCheck(
  holder: NodeId,
  digest: string,
  options: RpcHost & Abortable,
): Promise<void> {
  await unaryClient(options, checkProtocol)(holder, digest, options).catch(() => undefined);
}
