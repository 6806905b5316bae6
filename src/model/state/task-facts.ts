import type { TaskId } from "../../lib/index.ts";
import { type TemplateFacts, templateFacts } from "../spec/index.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { NodeReport } from "./observations.ts";

/** What templates know of a task; undefined once it or its service is gone. */
export function factsOfTask(
  state: ClusterState,
  taskId: TaskId,
  platform: NodeReport["platform"] | undefined,
): TemplateFacts | undefined {
  const task = state.tasks.get(taskId);
  const spec = task && state.services.get(task.service)?.spec;
  if (task === undefined || spec === undefined) return undefined;
  const node = state.nodes.get(task.nodeId);
  return templateFacts(spec, { slot: task.slot, taskId, node, platform });
}
