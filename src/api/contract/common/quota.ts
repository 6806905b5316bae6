import { z } from "zod";

const amount = z.number().int().min(0).max(Number.MAX_SAFE_INTEGER);
/** What a namespace may have at the most; what is absent is not limited. */
export const quotaSchema = z.object({
  cpuMillis: amount.optional(),
  memoryBytes: amount.optional(),
  tasks: amount.optional(),
  services: amount.optional(),
});
