import { z } from "zod";

export const digestSchema = z
  .string()
  .regex(/^sha256:[0-9a-f]{64}$/, 'must be "sha256:" followed by 64 hexadecimal digits');

/** A reference to a content-addressed blob. Its bytes can be verified whatever their source. */
export const blobRefSchema = z.object({ digest: digestSchema, size: z.int().nonnegative() });

export type BlobRef = z.infer<typeof blobRefSchema>;

export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
