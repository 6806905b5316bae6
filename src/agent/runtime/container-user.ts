// Determines the user of a container whose settings depend on its image.

import { withRemedy } from "../../model/reasons/failure.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { isNonRootUser } from "../../model/spec/non-root.ts";
import { RuntimeError } from "./errors.ts";

/**
 * Returns the template with its primary group in `user`.
 * @throws RuntimeError if the container must not run as root and might.
 */
export async function resolveUser(
  template: TaskTemplate,
  readImageUser: () => Promise<string>,
): Promise<TaskTemplate> {
  const { requiresNonRoot, group } = template.lifecycle ?? {};
  if (!requiresNonRoot && group === undefined) return template;
  const user = (template.user ?? (await readImageUser())).split(":")[0] || "0";
  if (requiresNonRoot && !isNonRootUser(user)) {
    const problem =
      user === "0" ? "would run as root" : `has the user "${user}", which may be root`;
    const summary = `The container sets runAsNonRoot, but ${problem}`;
    const remedy = "set securityContext.runAsUser to a number above 0";
    throw new RuntimeError("invalid_request", ...withRemedy(summary, remedy, "runs_as_root"));
  }
  return group === undefined ? template : { ...template, user: `${user}:${group}` };
}
