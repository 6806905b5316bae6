// Asks a node for its position in the Raft log, which it does not gossip when only that changes.

import { z } from "zod";
import { nodeId } from "../../../lib/index.ts";
import { memberStatus } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import type { FetchLogPosition } from "../node-handlers.ts";

const positionProtocol = unaryProtocol({
  id: "/skein/log-position/1",
  request: z.undefined(),
  response: z.object({
    logIndex: z.int().nonnegative(),
    feeder: z.string().max(128).transform(nodeId).exactOptional(),
    digest: z.object({ index: z.int(), value: z.int() }).exactOptional(),
  }),
  timeoutMs: 1_000,
});

export function serveLogPosition(
  context: Pick<NodeContext, "network" | "clock" | "observations" | "raft" | "store">,
): FetchLogPosition {
  const { observations, raft, store } = context;
  const fetch = serveUnary(context, positionProtocol, async () => {
    const { appliedIndex, feeder } = raft.status.get();
    const { digest } = store;
    return { logIndex: appliedIndex, ...(feeder && { feeder }), ...(digest && { digest }) };
  });
  return async (node, { signal }) =>
    memberStatus(observations.get(), node) === "alive"
      ? await fetch(node, undefined, { signal }).catch(() => undefined)
      : undefined;
}
