// Finds the moves of a rebalance: pairs of equal tasks in one slot, of which one will remain.

import type { TaskId } from "../../../lib/index.ts";
import { filterIndex } from "../../../lib/map-index.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Task } from "../task.ts";

export type Move = { readonly original: Task; readonly successor: Task };

const successors = filterIndex<TaskId, Task>(
  ({ isMove, desired }) => isMove === true && desired === "running",
);

/** The moves whose original task still exists, though it may be stopping. */
export function listMoves({ tasks }: ClusterState): readonly Move[] {
  return [...successors(tasks).values()].flatMap((successor) => {
    const original = successor.replaces && tasks.get(successor.replaces);
    return original ? { original, successor } : [];
  });
}

/** The move whose tasks should both run. `apply` allows only one. */
export function findUndecidedMove(state: ClusterState): Move | undefined {
  return listMoves(state).find(({ original }) => original.desired === "running");
}
