import type { TaskId } from "../../lib/index.ts";
import { isIsolated } from "../../model/state/policies/task-policy.ts";
import type { DiscoveryTable } from "./discovery-table.ts";
import { findPolicyDenial } from "./network-policy.ts";

/** Decides how to isolate containers with unknown addresses while the given tasks are starting. */
export function planStartupIsolation(
  { services, self }: Pick<DiscoveryTable, "services" | "self">,
  starting: ReadonlySet<TaskId>,
): DiscoveryTable["expects"] {
  const startingServices = services.filter(({ tasks }) => tasks.some(({ id }) => starting.has(id)));
  const startingTasks = startingServices
    .flatMap(({ tasks }) => tasks)
    .filter(({ id }) => starting.has(id));
  if (
    startingServices.some(({ isInternal }) => isInternal) ||
    startingTasks.some(({ policy }) => policy?.egress)
  )
    return "internal";
  if (startingTasks.some(({ policy }) => isIsolated(policy))) return "apart";
  const localServices = services.filter(({ tasks }) => tasks.some(({ nodeId }) => nodeId === self));
  const needsIsolation = startingServices.some((one) =>
    localServices.some((other) => findPolicyDenial(one, other) ?? findPolicyDenial(other, one)),
  );
  return needsIsolation ? "apart" : undefined;
}
