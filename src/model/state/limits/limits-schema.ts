import { z } from "zod";
import type { Limits } from "./limits.ts";

const amount = z.int().positive();

export const limitsSchema = z.object({
  namespaceBytes: amount,
  clusterBytes: amount,
  requestsPerSecond: amount,
  streams: amount,
}) satisfies z.ZodType<Limits>;
