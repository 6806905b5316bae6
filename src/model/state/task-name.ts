import type { NodeId } from "../../lib/index.ts";
import { runsPerNode } from "../spec/index.ts";
import type { ClusterState } from "./cluster-state.ts";
import { mostReplicas } from "./scaling.ts";
import type { Task } from "./task.ts";

type Placed = Pick<Task, "service" | "slot" | "nodeId">;

/** A task's display name: `shop/web.3`, or `shop/web.n2` for a global service. */
export function fullTaskName(state: ClusterState, { service, slot, nodeId }: Placed): string {
  const mode = state.services.get(service)?.spec.mode;
  const isPerNode = mode !== undefined && runsPerNode(mode);
  return `${service}.${isPerNode ? nodeName(state, nodeId) : slot}`;
}

/** A task's display name without the namespace: `web.3`. */
export function taskName(state: ClusterState, task: Placed): string {
  const name = fullTaskName(state, task);
  return name.slice(name.indexOf("/") + 1);
}

/**
 * A task's names from `container_name`: `front`, or `front-3` and `front-n2` if there are several
 * tasks.
 */
export function containerNames(state: ClusterState, { service, slot, nodeId }: Placed): string[] {
  const spec = state.services.get(service)?.spec;
  if (spec === undefined) return [];
  const { mode, network } = spec;
  const count =
    "replicas" in mode ? mostReplicas(spec) : "completions" in mode ? mode.completions : 2;
  const place = runsPerNode(mode) ? nodeName(state, nodeId) : slot;
  return (network?.aliases ?? []).map((name) => (count > 1 ? `${name}-${place}` : name));
}

export function nodeName(state: ClusterState, id: NodeId): string {
  return state.nodes.get(id)?.name ?? id;
}
