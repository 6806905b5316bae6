import { z } from "zod";
import { questionSchema } from "./questions.ts";

export const upgradeRoutes = {
  /** One step of an upgrade on any machine; `not_found` where a daemon is older than upgrades. */
  askUpgrade: {
    params: z.object({ node: z.string().max(63) }),
    query: z.object({}),
    body: questionSchema,
  },
} as const;
