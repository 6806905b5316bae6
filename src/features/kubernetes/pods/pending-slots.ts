// The slots that the scheduler cannot fill, which appear as Pods without a node.

import type { PendingReason } from "../../../model/reasons/schemas.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { hasStableNames } from "../../../model/spec/pods/pod-update.ts";
import { nodeName, type Service, serviceKeyOf, tasksOf } from "../../../model/state/index.ts";
import { maxPendingReasons } from "../../../model/state/observations.ts";
import type { View } from "../resource.ts";
import { pendingRunOf, replicasOf, targetRevisionOf } from "../workloads/workload.ts";

/** `name` is the slot's number, or its node's name in a global service. */
export type PendingSlot = { readonly name: string; readonly reason: PendingReason };

const maxPendingSlots = 1_000;

export function listPendingSlots(
  { state, pending }: View,
  service: Service,
): readonly PendingSlot[] {
  const { mode } = service.spec;
  const key = serviceKeyOf(service.spec);
  // Only the leader has more reasons, and every node must list the same Pods.
  const reasons = pending.get(key)?.slice(0, maxPendingReasons);
  if (reasons === undefined) return [];
  if (isJobMode(mode) && !pendingRunOf(service)) return [];
  const tasks = tasksOf(state, key).filter(
    ({ desired, result }) => desired === "running" && !result,
  );
  // Reasons are gossiped, so they can be older than the tasks. A fixed name has one pod at a time.
  const hasFixedNames = hasStableNames(service.spec);
  const filled = new Set(
    tasks
      .filter(({ revision }) => hasFixedNames || revision === targetRevisionOf(service))
      .map(({ slot, nodeId }) =>
        mode.kind.startsWith("global") ? nodeName(state, nodeId) : `${slot}`,
      ),
  );
  const slots = new Map<string, PendingReason>();
  for (const reason of reasons) {
    const name = reason.details.task?.slice(key.length + 1);
    // No pod exists yet for an ordinal that awaits its turn, or for a retry or move that is not due.
    const isDeferred =
      reason.reason === "backing_off" ||
      reason.reason === "disruption_budget" ||
      reason.reason === "revision_unready" ||
      (hasFixedNames && reason.reason === "dependency");
    if (name && !filled.has(name) && !isDeferred) slots.set(name, reason);
  }
  // If the list was cut off, the other empty slots wait for the same reason.
  const last = reasons[maxPendingReasons - 1];
  const missing = Math.min(replicasOf(service) - tasks.length, maxPendingSlots);
  const taken = new Set(tasks.map(({ slot }) => slot));
  for (let slot = 1; last?.reason === "unplaceable" && slots.size < missing; slot += 1)
    if (!taken.has(slot)) slots.getOrInsert(`${slot}`, last);
  return [...slots].map(([name, reason]) => ({ name, reason }));
}
