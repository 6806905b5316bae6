// Decides which volume groups a daemon hands over before it stops on a host that keeps running.

import type { NodeId } from "../../../lib/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { hasOwnLease, leaseExtensionMs } from "../task-lease.ts";
import { groupsOf, groupsOfTask } from "./groups.ts";
import type { VolumeGroup } from "./volume-group.ts";

/**
 * - `restart`: the proxy stays, and the leases of the groups are extended.
 * - `absence`: the proxy stays, but the daemon may be away for longer than any lease.
 * - `interrupt`: the proxy stops too, so that nothing reaches this node's tasks.
 */
export type DaemonStop = "restart" | "absence" | "interrupt";

/** The groups of which the node is the primary, and whose tasks would not keep serving there. */
export function listStrandedGroups(
  state: ClusterState,
  node: NodeId,
  stop: DaemonStop,
): readonly VolumeGroup[] {
  // An upgrade has extended every lease on the node.
  const keepsOwnLeases = stop === "restart" && leaseExtensionMs(state, node) > 0;
  const stranded = new Set(
    tasksOnNode(state, node)
      .filter(({ desired, result }) => desired === "running" && result === undefined)
      .filter((task) => stop === "interrupt" || (hasOwnLease(state, task) && !keepsOwnLeases))
      .flatMap((task) => groupsOfTask(state, task).map(({ id }) => id)),
  );
  return [...groupsOf(state).values()].filter(
    ({ id, primary, fence }) =>
      primary === node && (stranded.has(id) || (stop === "absence" && fence !== undefined)),
  );
}
