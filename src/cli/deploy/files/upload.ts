import type { LoadedPiece } from "../../../features/file-sync/io/parcel.ts";
import type { Session } from "../../session/session.ts";

/** Sends those that the daemon lacks; resolves with how many bytes that was. */
export async function upload(
  { client, signal }: Session,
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
