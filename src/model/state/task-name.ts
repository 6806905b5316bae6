import type { NodeId } from "../../lib/index.ts";
import { runsPerNode } from "../spec/index.ts";
import type { ClusterState } from "./cluster-state.ts";
import { maxReplicasOf } from "./scaling.ts";
import type { Task } from "./task.ts";

type TaskIdentity = Pick<Task, "service" | "slot" | "nodeId">;

/** A task's display name: `shop/web.3`, or `shop/web.n2` for a global service. */
export function fullTaskName(state: ClusterState, { service, slot, nodeId }: TaskIdentity): string {
  const mode = state.services.get(service)?.spec.mode;
  const isPerNode = mode !== undefined && runsPerNode(mode);
  return `${service}.${isPerNode ? nodeName(state, nodeId) : slot}`;
}

/** A task's display name without the namespace: `web.3`. */
export function taskName(state: ClusterState, task: TaskIdentity): string {
  const name = fullTaskName(state, task);
  return name.slice(name.indexOf("/") + 1);
}

/**
 * A task's names from `container_name`: `front`, or `front-3` and `front-n2` if there are several
 * tasks.
 */
export function containerNames(
  state: ClusterState,
  { service, slot, nodeId }: TaskIdentity,
): string[] {
  const spec = state.services.get(service)?.spec;
  if (spec === undefined) return [];
  const { mode, network } = spec;
  const count =
    "replicas" in mode ? maxReplicasOf(spec) : "completions" in mode ? mode.completions : 2;
  const suffix = runsPerNode(mode) ? nodeName(state, nodeId) : slot;
  return (network?.aliases ?? []).map((name) => (count > 1 ? `${name}-${suffix}` : name));
}

export function nodeName(state: ClusterState, id: NodeId): string {
  return state.nodes.get(id)?.name ?? id;
}
