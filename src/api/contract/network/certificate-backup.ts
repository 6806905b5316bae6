import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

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

export const httpsBackupSchema = savedHttpsSchema.extend({
  /** There are keys, and nothing to seal them for. */
  isLeftOut: z.boolean().optional(),
});

export const routes = {
  backupHttps: {
    method: "POST",
    path: "/v1/certificates/backup",
    summary: "Export HTTPS state; a voter adds private keys, sealed to a given Ed25519 key",
    body: z.strictObject({ publicKey: z.base64url().length(43).optional() }),
    response: httpsBackupSchema,
  },
  restoreHttps: {
    method: "POST",
    path: "/v1/certificates/restore",
    summary: "Restore certificates and PEM keys without replacing existing ones",
    body: httpsContentSchema(z.string().max(16_384)),
    response: z.object({ hasOtherAuthority: z.boolean() }),
  },
} as const satisfies RouteContracts;
