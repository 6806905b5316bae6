import { containersOf, type TaskTemplate } from "../../model/spec/index.ts";
import type { TaskStatus } from "../../model/state/index.ts";
import type { TaskView } from "../contract/workloads/tasks.ts";

/** Builds the views of a pod's containers. Those that its node has not reported are `waiting`. */
export function containerViews(
  template: TaskTemplate | undefined,
  status: TaskStatus | undefined,
): TaskView["containers"] {
  if (template?.pod === undefined) return [];
  const known = new Map((status?.containers ?? []).map((each) => [each.name, each]));
  return containersOf(template).map(({ name, role, template: { image } }) => {
    const { state = "waiting", health = "none", containerId, exitCode } = known.get(name) ?? {};
    return {
      name,
      role,
      status: state,
      health,
      image,
      containerId: containerId ?? null,
      exitCode: exitCode ?? null,
    };
  });
}
