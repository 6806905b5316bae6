import type { DeployContext } from "../../../api/client/deploy-context.ts";
import type { LoadedBlob } from "./pack-files.ts";

/** Uploads the blobs that the daemon lacks, and returns the number of bytes sent. */
export async function uploadMissingBlobs(
  { client, signal }: DeployContext,
  blobs: readonly LoadedBlob[],
): Promise<number> {
  const digests = [...new Set(blobs.map(({ digest }) => digest))];
  const missing = new Set(await client.call("missingContent", { body: { digests }, signal }));
  let sent = 0;
  for (const { bytes, ...blob } of blobs) {
    if (!missing.delete(blob.digest)) continue;
    await client.upload(blob, [bytes], { signal });
    sent += blob.size;
  }
  return sent;
}
