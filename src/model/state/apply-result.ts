import type { ErrorFields } from "../reasons/codes.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { Command, Outcome, RejectionCode } from "./fsm/command.ts";
import type { Task, TaskStop } from "./task.ts";

/** The result of applying one command: the next state and the outcome. */
export type ApplyResult = { readonly state: ClusterState; readonly outcome: Outcome };

export type CommandOf<Kind extends Command["kind"]> = Extract<Command, { kind: Kind }>;

export function accepted(state: ClusterState): ApplyResult {
  return { state, outcome: { kind: "accepted", index: state.index } };
}

export function rejected(
  state: ClusterState,
  code: RejectionCode,
  message: string,
  fields: ErrorFields = {},
): ApplyResult {
  return { state, outcome: { kind: "rejected", code, message, ...fields } };
}

/** Sets a task's desired state to stopped. An already stopped task keeps its index and reason. */
export function markStopped(task: Task, index: number, { reason, record }: TaskStop): Task {
  if (task.desired === "stopped") return task;
  return {
    ...task,
    desired: "stopped",
    stoppedAtIndex: index,
    stopReason: reason,
    ...(record && { stopRecord: record }),
  };
}
