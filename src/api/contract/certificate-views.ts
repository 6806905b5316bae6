import { z } from "zod";
import { savedHttpsSchema } from "./saved-https.ts";

const text = z.string();

export const certificateViewSchema = z.object({
  host: text,
  state: z.enum(["valid", "pending", "failing", "expired", "off"]),
  /** `local`, `own`, `off` or the URL of an ACME directory. */
  issuer: text,
  endsAt: text.optional(),
  renewsAt: text.optional(),
  problem: z.object({ cause: text, remedy: text, retryAt: text.optional() }).optional(),
});

export const httpsBackupSchema = savedHttpsSchema.extend({
  /** There are keys, and nothing to seal them for. */
  isLeftOut: z.boolean().optional(),
});
