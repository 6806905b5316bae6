import { z } from "zod";
import { blobRefSchema } from "../../../lib/blob-ref.ts";

/** A value set: the keys and values of a ConfigMap or Secret. Unlike a stored value, it has no versions. */
export const valueSetRecordSchema = z.object({
  type: z.literal("values"),
  keys: z.array(z.string()),
  /** The encoded values: in base64, or as a blob. */
  content: z.union([z.string(), blobRefSchema]),
  /** For a Secret, whose content is the box of an envelope with this key. */
  sealedKey: z.string().max(256).optional(),
  /** The keys of a Secret with values that an earlier cluster key could read in an earlier record. */
  exposedKeys: z.array(z.string()).optional(),
});

export type ValueSetRecord = z.infer<typeof valueSetRecordSchema>;
