import { containersOf } from "../../model/spec/index.ts";
import { type ClusterState, type Task, templateOf } from "../../model/state/index.ts";

/**
 * Returns a task's CPU and memory limits: the sum over its non-init containers, if each has a
 * limit.
 */
export function sumTaskLimits(
  state: ClusterState,
  task: Task,
): { readonly cpuLimitMillis?: number; readonly memoryLimitBytes?: number } {
  const template = templateOf(state, task);
  const containers = template ? containersOf(template).filter(({ role }) => role !== "init") : [];
  const sumOf = (name: "cpuMillis" | "memoryBytes") =>
    containers.reduce((sum, each) => sum + (each.template.limits[name] ?? Number.NaN), 0);
  const [cpuLimitMillis, memoryLimitBytes] = [sumOf("cpuMillis"), sumOf("memoryBytes")];
  return {
    ...(cpuLimitMillis > 0 && { cpuLimitMillis }),
    ...(memoryLimitBytes > 0 && { memoryLimitBytes }),
  };
}
