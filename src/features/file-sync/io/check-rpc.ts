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
import { emptyPreview, type SyncedVolumeStore } from "./synced-volume-store.ts";

export const syncCheckProtocol = unaryProtocol({
  id: "/skein/delivery-check/1",
  request: syncCheckRequestSchema,
  response: syncFindingsSchema,
  // A node may have to hash all files of the synced path.
  timeoutMs: 60_000,
});

const maxListedPaths = 20;

export type CheckOnNode = (
  node: NodeId,
  check: SyncCheckRequest,
  options: Abortable,
) => Promise<SyncFindings>;

/**
 * Serves the check that `skein up` runs before it submits. `store` is absent if this node has no
 * volumes.
 */
export function serveSyncChecks(
  deps: Pick<NodeContext, "network" | "clock"> & {
    readonly store: SyncedVolumeStore | undefined;
    readonly liveNodes: () => readonly NodeId[];
  },
): CheckOnNode {
  const { store, network, liveNodes } = deps;
  const checkOn = serveUnary(deps, syncCheckProtocol, async (check, options) => {
    const { conflicts, stuck, withheld, deleted, replaced } =
      (await store?.check(check, options)) ?? emptyPreview;
    return {
      conflicts: truncatePaths(conflicts),
      stuck: truncatePaths(stuck),
      withheld: truncatePaths(withheld),
      deleted: truncatePaths(deleted),
      replaced: truncatePaths(replaced),
    };
  });
  return async (node, check, options) => {
    if (node !== network.self && !liveNodes().includes(node)) throw new Error("The node is down.");
    return await checkOn(node, check, options);
  };
}

function truncatePaths(paths: readonly string[]): SyncFindings["conflicts"] {
  return { first: paths.slice(0, maxListedPaths), count: paths.length };
}
