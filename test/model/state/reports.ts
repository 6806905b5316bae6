import { type NodeId, nodeId, taskId } from "../../../src/lib/index.ts";
import type { NodeReport, TaskStatus } from "../../../src/model/state/index.ts";

/** Builds a node's report as an entry of `Observations.reports`. */
export function reportEntry(
  name: string,
  overrides: Partial<NodeReport> = {},
): [NodeId, NodeReport] {
  const id = nodeId(name);
  return [
    id,
    {
      nodeId: id,
      skeinVersion: "0.2.0",
      runtime: "memory",
      runtimeVersion: "1",
      platform: { os: "linux", arch: "amd64" },
      capacity: { cpuMillis: 4_000, memoryBytes: 2 ** 33 },
      httpPort: 80,
      routesIndex: 0,
      appliedIndex: 0,
      tasks: [],
      ...overrides,
    },
  ];
}

/** Builds a status. By default, task t1 is running without a health check. */
export function taskStatus(overrides: Partial<TaskStatus> = {}): TaskStatus {
  return {
    taskId: taskId("t1"),
    phase: "running",
    health: "none",
    restarts: 0,
    endpoints: [],
    hostPorts: [],
    message: "",
    sinceMs: 0,
    ...overrides,
  };
}
