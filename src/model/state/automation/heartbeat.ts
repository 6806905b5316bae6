// The record of the heartbeat, which the leader sends to the URL in its credentials.

import { z } from "zod";
import { deliveryFailureSchema } from "./receiver.ts";

const range = "must be between 1s and 24h";

export const heartbeatSchemas = {
  spec: z.strictObject({ intervalMs: z.int().min(1_000, range).max(86_400_000, range) }),
  status: z.object({ failure: deliveryFailureSchema.optional() }),
};
