// The parts of a policy record that concern signatures and scanning.

import { z } from "zod";
import { hookSchema } from "./hook.ts";

const text = z.string().min(1).max(4_096);

/** An image needs a signature by any one of the keys or identities. */
const signatureSchema = z
  .strictObject({
    keys: z
      .array(
        text.regex(
          /^-----BEGIN PUBLIC KEY-----[\sA-Za-z0-9+/=]+-----END PUBLIC KEY-----\s*$/,
          "is not one public key in PEM format. Use the cosign.pub of `cosign generate-key-pair`",
        ),
      )
      .max(8),
    /** Keyless signers. A `*` in the subject matches any text. */
    identities: z.array(z.strictObject({ issuer: text, subject: text })).max(8),
    /** The images that need a signature, written like allowed registries. Default: all. */
    images: z.array(text).min(1).max(64).optional(),
  })
  .refine(({ keys, identities }) => keys.length + identities.length > 0, "needs a key or identity");

const scannerSchema = z.strictObject({
  hook: hookSchema,
  timeoutMs: z.int().min(1_000).max(3_600_000).optional(),
  /** The verdict depends on the spec, so it is cached by digest and spec. */
  readsSpec: z.literal(true).optional(),
});

export const imageChecksSchema = z.strictObject({
  signature: signatureSchema.optional(),
  scanner: scannerSchema.optional(),
  /** How often running images are checked again, and how long a pass is cached. */
  rescanMs: z.int().min(1_000).optional(),
});

export const defaultScanTimeoutMs = 300_000;
export const defaultRescanMs = 86_400_000;

/** A check that an image did not pass. `unavailable` means that there is no verdict. */
const findingSchema = z.strictObject({
  check: z.enum(["signature", "scanner"]),
  outcome: z.enum(["denied", "unavailable"]),
  image: z.string(),
  /** A clause, which may quote the program's output. */
  cause: z.string(),
  /** A sentence. */
  remedy: z.string(),
});

/** The status of a policy record, which the leader's rescans write. */
export const scanStatusSchema = z.strictObject({
  /** When a check last changed the status. */
  scannedAtMs: z.number(),
  /** The id and time of each check that a deployed or recently deployed image has passed. */
  passed: z.array(z.tuple([z.string(), z.number()])),
  findings: z.array(
    findingSchema.extend({ id: z.string(), namespace: z.string(), services: z.array(z.string()) }),
  ),
});

export type SignatureSettings = z.infer<typeof signatureSchema>;
export type ScannerSettings = z.infer<typeof scannerSchema>;
export type ImageFinding = z.infer<typeof findingSchema>;
export type ScanStatus = z.infer<typeof scanStatusSchema>;
