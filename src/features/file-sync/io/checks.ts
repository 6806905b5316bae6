// The peer RPC that previews a file sync on a node and reports its conflicts.

import type { SyncFindings } from "../../../api/contract/index.ts";
import type { SyncCheckRequest } from "../../../api/contract/storage/file-sync.ts";
import {
  syncCheckRequestSchema,
  syncFindingsSchema,
} from "../../../api/contract/storage/file-sync.ts";
import type { Abortable } from "../../../lib/async.ts";
import type { NodeId } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";
import { type Depot, emptyPreview } from "./depot.ts";

export const deliveryCheckProtocol = unaryProtocol({
  id: "/skein/delivery-check/1",
  request: syncCheckRequestSchema,
  response: syncFindingsSchema,
  // A node may have to hash all files of the synced path.
  timeoutMs: 60_000,
});

const maxNamedPaths = 20;

export type CheckOnNode = (
  node: NodeId,
  check: SyncCheckRequest,
  options: Abortable,
) => Promise<SyncFindings>;

/**
 * Serves the check that `skein up` runs before it submits. `store` is absent if this node has no
 * volumes.
 */
export function serveChecks(
  parts: Pick<NodeContext, "network" | "clock"> & {
    readonly depot: Depot | undefined;
    readonly living: () => readonly NodeId[];
  },
): CheckOnNode {
  const { depot, network, living } = parts;
  const checkOn = serveUnary(parts, deliveryCheckProtocol, async (check, wanted) => {
    const { conflicts, stuck, withheld, deleted, replaced } =
      (await depot?.check(check, wanted)) ?? emptyPreview;
    return {
      conflicts: someOf(conflicts),
      stuck: someOf(stuck),
      withheld: someOf(withheld),
      deleted: someOf(deleted),
      replaced: someOf(replaced),
    };
  });
  return async (node, check, options) => {
    if (node !== network.self && !living().includes(node)) throw new Error("The node is down.");
    return await checkOn(node, check, options);
  };
}

function someOf(paths: readonly string[]): SyncFindings["conflicts"] {
  return { first: paths.slice(0, maxNamedPaths), count: paths.length };
}
