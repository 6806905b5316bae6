// When a drain waits for a disruption budget, and for how long.

import type { ClusterState } from "../cluster-state.ts";
import type { NodeReport } from "../observations.ts";
import { onsetKeys } from "../onsets.ts";
import { groupsOfTask } from "../replication/groups.ts";
import type { Task } from "../task.ts";
import { type ExhaustedBudget, findExhaustedBudget } from "./budgets.ts";

/** Some budgets never allow a stop, and a drain has to end. */
export const drainBudgetWaitMinutes = 10;

/**
 * The wall-clock time from which a node's drain ignores budgets. The node reports when the drain
 * began, so every leader finds the same time. A restart of that node's daemon starts it again.
 */
export function drainDeadlineOf(report: NodeReport | undefined): number | undefined {
  const onset = report?.onsets?.find(({ key }) => key === onsetKeys.drain);
  return onset && onset.sinceMs + drainBudgetWaitMinutes * 60_000;
}

/** The check of an eviction, in which pods that are about to stop for a move do not count. */
export function findDrainBlocker(
  state: ClusterState,
  task: Task,
  isReady: (task: Task) => boolean,
): ExhaustedBudget | undefined {
  return findExhaustedBudget(state, task, (pod) => isReady(pod) && !isMovingWithVolume(state, pod));
}

export function isMovingWithVolume(state: ClusterState, task: Task): boolean {
  return groupsOfTask(state, task).some(({ operation }) => operation?.request.kind === "move");
}
