import { z } from "zod";
import { digestSchema, type Piece, pieceSchema } from "../../lib/piece.ts";

/** Engines stack some 125 layers; a description has a few kilobytes for each. */
const maxLayers = 512;
export const maxDescriptionBytes = 8 * 2 ** 20;

/** `diffId` is the digest of the layer unpacked; the piece is as the engine gave it, packed or not. */
const layerSchema = pieceSchema.extend({ diffId: digestSchema });

/** An image as pieces of content. */
export const parcelSchema = z.object({
  config: pieceSchema,
  layers: z.array(layerSchema).max(maxLayers),
});

export type Layer = z.infer<typeof layerSchema>;
export type Parcel = z.infer<typeof parcelSchema>;

/** Each once: an image may have one layer several times. */
export function piecesOf({ config, layers }: Parcel): readonly Piece[] {
  const sizes = new Map([config, ...layers].map(({ digest, size }) => [digest, size]));
  return [...sizes].map(([digest, size]) => ({ digest, size }));
}
