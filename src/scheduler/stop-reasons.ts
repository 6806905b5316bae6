// Classifies why tasks were stopped. The scheduler is stateless, so later plans read this back.

import type { Task } from "../model/state/index.ts";
import { stopCodeOf } from "../model/state/stored-reasons.ts";
import type { SchedulerView } from "./scheduler-view.ts";

export function wasWithdrawn(task: Task): boolean {
  return stopCodeOf(task) === "withdrawn";
}

export function lostCode(view: SchedulerView, lost: Task): "node_lost" | "engine_lost" {
  return view.lostComponent(lost) === "node" ? "node_lost" : "engine_lost";
}

export function replacesLostReason(view: SchedulerView, lost: Task): string {
  const what = view.lostComponent(lost) === "node" ? "which" : "whose container engine";
  return `Replaces the task on ${view.nodeNameOf(lost)}, ${what} was lost.`;
}

/**
 * Whether a task was stopped for a volume lock. Its slot must be reused, since the data belongs to
 * it.
 */
export function wasStoppedForLock(task: Task): boolean {
  return stopCodeOf(task) === "volume_locked";
}

/** Whether the scheduler stopped this task before starting its replacement. */
export function wasStoppedFirst(task: Task): boolean {
  const code = stopCodeOf(task);
  return code === "stopped_for_update" || code === "stopped_for_dependency";
}

/** Whether this task was stopped first because its successor needs its room. */
export function wasStoppedForRoom({ stopRecord }: Task): boolean {
  return stopRecord?.cause.code === "stopped_for_update" && stopRecord.cause.lacksRoom === true;
}

/** Whether the scheduler stopped this task for one of higher priority. */
export function wasPreempted(task: Task): boolean {
  return stopCodeOf(task) === "preempted";
}

/** Whether the task was stopped because its node could not start it. */
export function wasNotStarted(task: Task): boolean {
  return stopCodeOf(task) === "not_started";
}

/** Whether a task was stopped although neither it nor its service called for that. */
export function wasDisrupted(task: Task): boolean {
  const code = stopCodeOf(task);
  return code === "deleted" || code === "evicted" || code === "displaced" || code === "preempted";
}

/** Whether a rollout stopped this task without waiting for its successor. */
export function wasUpdated(task: Task): boolean {
  return wasStoppedFirst(task) || stopCodeOf(task) === "replaced";
}

export function wasScaledDown(task: Task): boolean {
  const code = stopCodeOf(task);
  return code === "scaled_down" || code === "never_ready";
}
