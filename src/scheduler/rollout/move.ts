// Completes or cancels a move that `skein rebalance` has begun.
// See docs/design/scheduling.md#the-node-hook-and-rebalancing.

import { startDeadlineMs } from "../../model/spec/start-deadline.ts";
import type { Service, Task } from "../../model/state/index.ts";
import type { Move } from "../../model/state/scheduling/moves.ts";
import { isFailing } from "../failures.ts";
import { countByNode, type PlanDraft } from "../plan-draft.ts";
import type { SlotState } from "../slots.ts";
import { isEstablished } from "./update-monitor.ts";

/** Added to the start deadline, since a new node has no images. */
const imagePullMs = 300_000;

/** Once either task has to leave, the slot is planned like any other. */
export function findMove({ staying, leaving }: SlotState): Move | undefined {
  if (staying.length !== 2 || leaving.length > 0) return undefined;
  for (const successor of staying.filter(({ isMove }) => isMove)) {
    const original = staying.find(({ id }) => id === successor.replaces);
    if (original) return { original, successor };
  }
  return undefined;
}

/**
 * Stops the original once its successor has passed monitoring as in an update, or the successor if
 * it cannot. Returns the task that the slot relies on.
 */
export function advanceMove(draft: PlanDraft, service: Service, move: Move): Task {
  const { view } = draft;
  const { original, successor } = move;
  const { spec } = service;
  const deadlineMs = successor.createdAtMs + imagePullMs + startDeadlineMs(spec, spec.template);
  const cancel = (problem: "full" | "failing" | "late") =>
    draft.stop(successor, { code: "move_cancelled", problem });
  if (isOvercommitted(draft, service, successor)) cancel("full");
  else if (isFailing(view, service, successor)) cancel("failing");
  else if (isEstablished(draft, successor, spec.update.monitorMs)) {
    draft.stop(original, { code: "rebalanced", successorNode: view.nodeNameOf(successor) });
    return successor;
  } else if (view.hasPassed(deadlineMs)) cancel("late");
  else draft.wakeAt(deadlineMs);
  return original;
}

/** Any node may propose a move, so a concurrent plan of the leader may use the same capacity. */
function isOvercommitted(draft: PlanDraft, { spec }: Service, { service, nodeId }: Task): boolean {
  const used = draft.usages.of(nodeId);
  const { cpuMillis, memoryBytes } = draft.view.node(nodeId)?.report?.capacity ?? used;
  const replicas = countByNode(draft.runningTasks(service)).get(nodeId) ?? 0;
  return (
    used.cpuMillis > cpuMillis ||
    used.memoryBytes > memoryBytes ||
    replicas > (spec.placement.maxReplicasPerNode ?? replicas)
  );
}
