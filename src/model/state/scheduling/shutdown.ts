// The planned shutdown of a node's host, as the rest of the cluster sees it.

import type { ClusterNode } from "../cluster-state.ts";

/** How long a node may be shut down before the leader treats it as an ordinary failed node. */
export const shutdownExpiryMs = 10 * 60_000;

/** True from the node's announcement until it has returned, or the announcement has expired. */
export function isShuttingDown(node: ClusterNode | undefined): boolean {
  return node?.shutdown !== undefined;
}

/** The node waits for no more moves: its remaining tasks get no traffic, and stop in place. */
export function isStoppingTasks(node: ClusterNode | undefined): boolean {
  return node?.shutdown?.phase === "stopping";
}

/** Whether the node is neither drained nor shutting down. It may still be cordoned, or down. */
export function isInService(node: ClusterNode): boolean {
  return node.eligibility === "active" && !isShuttingDown(node);
}

/** Whether the node's replicas move elsewhere, for a drain or a shutdown. */
export function isVacating(node: ClusterNode | undefined): boolean {
  return node !== undefined && !isInService(node);
}
