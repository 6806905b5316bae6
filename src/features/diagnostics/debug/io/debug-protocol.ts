import { z } from "zod";
import { levelChangeSchema } from "../../../../api/contract/observability/debug.ts";
import { unaryProtocol } from "../../../../transport/index.ts";

/** The response depends on the kind; `machine-desk.ts`, which is loaded on demand, validates it. */
export const debugProtocol = unaryProtocol({
  id: "/skein/debug/1",
  request: z.lazy(() =>
    z.discriminatedUnion("kind", [
      z.object({ kind: z.literal("levels"), change: levelChangeSchema.optional() }),
      z.object({ kind: z.literal("account") }),
    ]),
  ),
  response: z.unknown(),
  timeoutMs: 10_000,
});

export type DebugRequest = z.infer<typeof debugProtocol.request>;
