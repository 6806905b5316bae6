import { type ClusterState, templateOf } from "../cluster/index.ts";
import type { NodeId, ServiceKey } from "../kernel/index.ts";
import { covers, type PortSpec } from "../spec/index.ts";

/**
 * The service that has a node's HTTPS port in a way that cannot be shared: by the engine, for a task
 * in mode `host`, or within a long range, whose connections nobody reads.
 */
export function httpsPortHolder(
  state: ClusterState,
  node: NodeId,
  httpsPort: number,
): ServiceKey | undefined {
  const isIt = (port: PortSpec) => port.protocol === "tcp" && covers(port, httpsPort);
  for (const task of state.tasks.values()) {
    if (task.nodeId !== node || task.result !== undefined) continue;
    if (templateOf(state, task)?.hostPorts.some(isIt)) return task.service;
  }
  for (const [key, { spec }] of state.services) {
    if (spec.ports.some((port) => port.mode === "ingress" && port.count && isIt(port))) return key;
  }
  return undefined;
}
