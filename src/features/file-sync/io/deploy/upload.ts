import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import type { LoadedPiece } from "../parcel.ts";

/** Uploads the blobs that the daemon lacks, and returns the number of bytes sent. */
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
