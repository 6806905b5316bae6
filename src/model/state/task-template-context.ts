import type { TaskId } from "../../lib/index.ts";
import { buildTemplateContext, type TemplateContext } from "../spec/index.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { NodeReport } from "./observations.ts";

/**
 * Builds the Swarm template context of a task. Undefined if the task or its service no longer
 * exists.
 */
export function taskTemplateContext(
  state: ClusterState,
  taskId: TaskId,
  platform: NodeReport["platform"] | undefined,
): TemplateContext | undefined {
  const task = state.tasks.get(taskId);
  const spec = task && state.services.get(task.service)?.spec;
  if (task === undefined || spec === undefined) return undefined;
  const node = state.nodes.get(task.nodeId);
  return buildTemplateContext(spec, { slot: task.slot, taskId, node, platform });
}
