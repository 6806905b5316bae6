// Decides which updates may stop an old task to make room for its successor.
// See docs/design/scheduling.md#rollouts.

import type { NodeId } from "../../../lib/index.ts";
import { reservationOf, type TaskTemplate } from "../../spec/index.ts";
import { reservesRoom } from "../../spec/room-wait.ts";
import { activeRolloutSpec, type ClusterState, type Service } from "../cluster-state.ts";
import { clusterVersionOf } from "../fsm/cluster-version.ts";
import { taskResources } from "../held-resources.ts";
import type { NodeReport } from "../observations.ts";
import { tasksOnNode } from "../task-indexes.ts";

/** Before this cluster version, no spec shows whether its file asked for start-first. */
export const roomWaitMinVersion = 11;

/** Whether a service starts first only by default, and so stops first where two tasks do not fit. */
export function mayStopForRoom(state: Pick<ClusterState, "rules">, service: Service): boolean {
  if (clusterVersionOf(state) < roomWaitMinVersion) return false;
  const { order, waitsForRoom, strategy } = activeRolloutSpec(service);
  if (order !== "start-first" || waitsForRoom || strategy?.kind === "blue-green") return false;
  // Kubernetes defines the limits of a workload's update.
  if (service.spec.template.sandbox !== undefined) return false;
  return reservesRoom(service.spec.template);
}

/** Whether a node has the CPU and memory for one more task, beside those that should run there. */
export function hasRoomFor(
  state: ClusterState,
  template: TaskTemplate,
  { nodeId, capacity }: { readonly nodeId: NodeId; readonly capacity: NodeReport["capacity"] },
): boolean {
  const needs = reservationOf(template);
  const held = tasksOnNode(state, nodeId)
    .filter(({ desired, result }) => desired === "running" && result === undefined)
    .map((task) => taskResources(state, task));
  return (["cpuMillis", "memoryBytes"] as const).every((what) => {
    const used = held.reduce((sum, each) => sum + (each[what] ?? 0), 0);
    return needs[what] === undefined || needs[what] <= capacity[what] - used;
  });
}
