import { z } from "zod";

const text = z.string();

/** What a backup has of HTTPS, with each private key in the given form. */
export function httpsContentSchema<Key extends z.ZodType>(key: Key) {
  return z.object({
    plainHosts: z.array(text).optional(),
    authority: z.object({ rootPem: text, key }).optional(),
    account: key.optional(),
    certificates: z
      .array(z.object({ host: text, source: text, chainPem: text, sinceMs: z.number(), key }))
      .optional(),
  });
}

/** Absent where the cluster knew no HTTPS. */
export const savedHttpsSchema = z.object({
  https: httpsContentSchema(z.object({ key: text, box: text })).optional(),
});

export type SavedHttps = z.infer<typeof savedHttpsSchema>;
