import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import type { LoadedPiece } from "../parcel.ts";

/** Sends those that the daemon lacks; resolves with how many bytes that was. */
export async function upload(
  { client, signal }: DeployContext,
  pieces: readonly LoadedPiece[],
): Promise<number> {
  const digests = [...new Set(pieces.map(({ digest }) => digest))];
  const missing = new Set(await client.call("missingContent", { body: { digests }, signal }));
  let sent = 0;
  for (const { bytes, ...piece } of pieces) {
    if (!missing.delete(piece.digest)) continue;
    await client.upload(piece, [bytes], { signal });
    sent += piece.size;
  }
  return sent;
}
