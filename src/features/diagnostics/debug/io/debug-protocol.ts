import { z } from "zod";
import { levelChangeSchema } from "../../../../api/contract/observability/debug.ts";
import { unaryProtocol } from "../../../../transport/index.ts";

/**
 * Reads or sets a peer's log levels (`levels`), or fetches its debug information (`account`). The
 * response depends on the kind, and is validated by the lazily loaded `DebugService`.
 */
export const debugProtocol = unaryProtocol({
  id: "/skein/debug/1",
  isBulk: true,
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
