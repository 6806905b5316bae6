// API contract for backing up and restoring TLS certificates and their keys.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

const text = z.string();

/** Builds the schema of a backup's HTTPS state. `key` is the schema of each private key. */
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

/** `https` is absent if the cluster had no HTTPS support. */
export const savedHttpsSchema = z.object({
  https: httpsContentSchema(z.object({ key: text, box: text })).optional(),
});

export type SavedHttps = z.infer<typeof savedHttpsSchema>;

export const httpsBackupSchema = savedHttpsSchema.extend({
  /** Private keys exist, but were omitted because there is no backup key to seal them to. */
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
