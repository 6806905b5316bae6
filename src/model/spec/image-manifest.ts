// The manifest of an image that is distributed as content-addressed blobs, without a registry.

import { z } from "zod";
import { type BlobRef, blobRefSchema, digestSchema } from "../../lib/blob-ref.ts";

/** Engines support about 125 layers, and each layer takes a few kilobytes of metadata. */
const maxLayers = 512;
export const maxImageMetadataBytes = 8 * 2 ** 20;

/**
 * `diffId` is the digest of the uncompressed layer. The blob is as the engine exported it,
 * compressed or not.
 */
const layerSchema = blobRefSchema.extend({ diffId: digestSchema });

/** The config blob and layer blobs of an image. */
export const imageManifestSchema = z.object({
  config: blobRefSchema,
  layers: z.array(layerSchema).max(maxLayers),
});

export type ImageLayer = z.infer<typeof layerSchema>;
export type ImageManifest = z.infer<typeof imageManifestSchema>;

/** Lists an image's blobs without duplicates: a layer can occur more than once. */
export function listImageBlobs({ config, layers }: ImageManifest): readonly BlobRef[] {
  const sizes = new Map([config, ...layers].map(({ digest, size }) => [digest, size]));
  return [...sizes].map(([digest, size]) => ({ digest, size }));
}
