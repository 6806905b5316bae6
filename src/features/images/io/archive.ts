// Converts between `docker save` archives and content-addressed blobs.

import { posix } from "node:path";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { extract, pack } from "tar-stream";
import { z } from "zod";
import { parseImageIdentity } from "../../../agent/runtime/io/image-fingerprint.ts";
import type { BlobRef, Bytes } from "../../../lib/blob-ref.ts";
import { batchChunks } from "../../../lib/chunks.ts";
import { type Abortable, CodedError } from "../../../lib/index.ts";
import {
  type ImageManifest,
  listImageBlobs,
  maxImageMetadataBytes,
} from "../../../model/spec/image-manifest.ts";

type BlobAccess = {
  put(bytes: Bytes, options: Abortable): Promise<BlobRef>;
  read(digest: string): AsyncIterable<Uint8Array>;
};

/** Every engine writes and reads this file, even if its archives are OCI layouts. */
const manifestName = "manifest.json";
const manifestSchema = z.tuple(
  [z.object({ Config: z.string(), Layers: z.array(z.string()).nullish() })],
  z.unknown(),
);
const writeBytes = 2 ** 19;
const unneeded = /(?:^|\/)(?:VERSION|json|repositories|index\.json|oci-layout)$/;

/**
 * Splits a `docker save` archive into blobs. The manifest that identifies the layers comes last.
 */
export async function readImageArchive(
  archive: AsyncIterable<Uint8Array>,
  blobs: BlobAccess,
  options: Abortable,
): Promise<ImageManifest> {
  const files = new Map<string, BlobRef>();
  const links = new Map<string, string>();
  const entries = extract();
  // An input error also surfaces through the iteration of `entries`.
  pipeline(archive, entries, options).catch(() => undefined);
  for await (const entry of entries) {
    const { name, type, linkname } = entry.header;
    if (type === "symlink") links.set(name, posix.join(posix.dirname(name), linkname ?? ""));
    if (type === "file" && !unneeded.test(name))
      // The engine sends chunks of 32 KiB, and each file write is a round trip to the thread pool.
      files.set(name, await blobs.put(batchChunks(entry as Bytes, writeBytes), options));
    else entry.resume();
  }
  const file = (name: string) => {
    const blob = files.get(links.get(name) ?? name);
    if (blob !== undefined) return blob;
    throw new CodedError(
      "invalid",
      `The engine exported the image without ${name}. Build or pull it again.`,
    );
  };
  const [{ Config, Layers }] = manifestSchema.parse(await readJsonBlob(file(manifestName), blobs));
  const config = file(Config);
  const { layers } = parseImageIdentity(await readJsonBlob(config, blobs));
  return {
    config,
    layers: layers.map((diffId, index) => ({ ...file(Layers?.[index] ?? diffId), diffId })),
  };
}

export async function readJsonBlob(
  { digest, size }: BlobRef,
  blobs: Pick<BlobAccess, "read">,
): Promise<unknown> {
  if (size <= maxImageMetadataBytes) return await json(blobs.read(digest));
  throw new CodedError(
    "too_large",
    `The image metadata is too large: ${size} bytes, and the limit is ${maxImageMetadataBytes}. Distribute this image through a registry instead.`,
  );
}

/** Builds a `docker load` archive. The first `reused` layers are listed but not included. */
export function writeImageArchive(
  { config, layers }: ImageManifest,
  blobs: Pick<BlobAccess, "read">,
  { tag, reused }: { readonly tag: string; readonly reused: number },
): AsyncIterable<Uint8Array> {
  const nameOf = ({ digest }: BlobRef) => digest.replace(":", "-");
  const archive = pack();
  const fill = async () => {
    const manifest = [{ Config: nameOf(config), RepoTags: [tag], Layers: layers.map(nameOf) }];
    archive.entry({ name: manifestName }, JSON.stringify(manifest)).on("error", () => undefined);
    for (const blob of listImageBlobs({ config, layers: layers.slice(reused) })) {
      await pipeline(
        blobs.read(blob.digest),
        archive.entry({ name: nameOf(blob), size: blob.size }),
      );
    }
    archive.finalize();
  };
  // The reader receives errors through the iteration.
  archive.on("error", () => undefined);
  fill().catch((error: Error) => archive.destroy(error));
  return archive as AsyncIterable<Uint8Array>;
}
