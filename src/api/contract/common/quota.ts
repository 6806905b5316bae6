import { z } from "zod";

const amount = z.number().int().min(0).max(Number.MAX_SAFE_INTEGER);
/** The resource quota of a namespace. An absent field is unlimited. */
export const quotaSchema = z.object({
  cpuMillis: amount.optional(),
  memoryBytes: amount.optional(),
  tasks: amount.optional(),
  services: amount.optional(),
});
