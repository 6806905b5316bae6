import { z } from "zod";
import { unaryProtocol } from "../../../transport/index.ts";

export const usageNameSchema = z.string().max(2_000);

/**
 * Fetches a peer's current sample (`present`) or history (`past`). The response depends on the
 * kind, and is validated by the lazily loaded `usage-codec.ts`.
 */
export const usageProtocol = unaryProtocol({
  id: "/skein/usage/1",
  request: z.lazy(() =>
    z.discriminatedUnion("kind", [
      z.object({ kind: z.literal("present") }),
      z.object({
        kind: z.literal("past"),
        object: usageNameSchema,
        namespace: usageNameSchema.optional(),
      }),
    ]),
  ),
  response: z.unknown(),
});

export type UsageRequest = z.infer<typeof usageProtocol.request>;
