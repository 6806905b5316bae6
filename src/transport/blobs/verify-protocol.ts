import { z } from "zod";
import type { Abortable } from "../../lib/async.ts";
import { digestSchema } from "../../lib/blob-ref.ts";
import type { NodeId } from "../../lib/index.ts";
import { type RpcHost, serveUnary, unaryClient, unaryProtocol } from "../index.ts";
import type { BlobStore } from "./blob-store.ts";

/**
 * Makes a node verify its copy of a blob. Blobs are sent unverified, so the receiver detects
 * corruption. Without this call the holder would keep advertising the blob and never replace it.
 */
export const blobVerifyProtocol = unaryProtocol({
  id: "/skein/content-check/1",
  request: digestSchema,
  response: z.object({}),
});

export function serveBlobVerification(store: BlobStore, host: RpcHost): void {
  serveUnary(host, blobVerifyProtocol, async (digest, { signal }) => {
    // The store removes a corrupt blob at the end of the read.
    for await (const _ of store.read(digest)) signal.throwIfAborted();
    return {};
  });
}

/** Ignores the outcome, since the caller needs another source either way. */
export async function requestBlobVerification(
  holder: NodeId,
  digest: string,
  options: RpcHost & Abortable,
): Promise<void> {
  await unaryClient(options, blobVerifyProtocol)(holder, digest, options).catch(() => undefined);
}
