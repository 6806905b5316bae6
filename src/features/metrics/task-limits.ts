import { containersOf } from "../../model/spec/index.ts";
import { type ClusterState, type Task, templateOf } from "../../model/state/index.ts";

/** Of a pod: those of the containers that run together, if each of them has one. */
export function limitsOf(
  state: ClusterState,
  task: Task,
): { readonly cpuLimitMillis?: number; readonly memoryLimitBytes?: number } {
  const template = templateOf(state, task);
  const together = template ? containersOf(template).filter(({ role }) => role !== "init") : [];
  const sumOf = (name: "cpuMillis" | "memoryBytes") =>
    together.reduce((sum, each) => sum + (each.template.limits[name] ?? Number.NaN), 0);
  const [cpuLimitMillis, memoryLimitBytes] = [sumOf("cpuMillis"), sumOf("memoryBytes")];
  return {
    ...(cpuLimitMillis > 0 && { cpuLimitMillis }),
    ...(memoryLimitBytes > 0 && { memoryLimitBytes }),
  };
}
