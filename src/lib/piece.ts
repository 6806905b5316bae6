import { z } from "zod";

export const digestSchema = z
  .string()
  .regex(/^sha256:[0-9a-f]{64}$/, "must be sha256: and 64 hexadecimal digits");

/** Some bytes, known by what they are: wherever they come from, they can be checked. */
export const pieceSchema = z.object({ digest: digestSchema, size: z.int().nonnegative() });

export type Piece = z.infer<typeof pieceSchema>;

export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
