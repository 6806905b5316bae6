import { z } from "zod";
import { pieceSchema } from "../../lib/piece.ts";

/** An image on one machine. */
export const imageCopySchema = z.object({
  image: z.string(),
  node: z.string(),
  size: z.number(),
  /** `pulled`, `received` or `built` by Skein; or `found` there, and never removed. */
  origin: z.string(),
});

const failures = z.array(z.object({ node: z.string(), message: z.string() }));

export const imageListSchema = z.object({
  images: z.array(
    z.object({
      image: z.string(),
      services: z.array(z.string()),
      /** Services of which only an earlier revision has it. */
      rollbacks: z.array(z.string()),
      copies: z.array(imageCopySchema.omit({ image: true })),
    }),
  ),
  failures,
});

/** An image that is on its way to a machine. */
export const imageTransferSchema = z.object({
  image: z.string(),
  node: z.string(),
  /** A machine; null for its registry. */
  from: z.string().nullable(),
  /** `pulling`, `unpacking`; or `packing`, `fetching`, `loading`. */
  step: z.string(),
  bytes: z.number(),
  /** Of what the machine lacks. */
  totalBytes: z.number(),
  /** More is to come, of a size that is not known yet. */
  isTotalOpen: z.boolean().optional(),
});

export const pushedImageSchema = z.object({
  image: z.string(),
  /** With the bytes that each one lacked. */
  nodes: z.array(z.object({ node: z.string(), bytes: z.number() })),
  failures,
});

export const prunedImagesSchema = z.object({ removed: z.array(imageCopySchema), failures });
export const offeredImageSchema = z.object({ isThere: z.boolean(), notices: z.array(z.string()) });
export const loadedImageSchema = z.object({ missing: z.array(pieceSchema) });

export type ImageCopy = z.infer<typeof imageCopySchema>;
export type ImageTransfer = z.infer<typeof imageTransferSchema>;
