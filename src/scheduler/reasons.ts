import { failedPrefix, type Task } from "../model/state/index.ts";
import type { Facts } from "./facts.ts";

/**
 * The sentences that the scheduler leaves on tasks. They are for people, with these exceptions:
 * that a task was stopped because it had failed, to make room, or to be made anew, and what it left, is
 * read back by later plans, on any leader, as the planner has no memory of its own and a task has no other
 * field for it.
 */
const notStartedPrefix = `${failedPrefix}it could not be started on `;
const preemptedPrefix = "Preempted by ";
const updatedPrefix = "Stopped first, to be updated to revision ";
const lockedPrefix = "Stopped while its volume is being ";
const volumesSuffix = " Its volumes wait on its node.";

/** Why a task stops whose place depends on a service that was updated. */
export const dependencyReason =
  "Stopped, to start anew after a service that it depends on was updated.";

const maxDetailLength = 500;

export function failedReason(message: string): string {
  const detail = message === "" ? "its node gave it up." : message;
  return `${failedPrefix}${detail}`.slice(0, maxDetailLength);
}

/** Of a task whose machine is perhaps the reason: another one is tried. */
export function notStartedReason(nodeName: string, message: string): string {
  return `${notStartedPrefix}${nodeName}: ${message}`.slice(0, maxDetailLength);
}

export function preemptedReason(
  by: string,
  { higher, lower }: { readonly higher: number; readonly lower: number },
): string {
  return `${preemptedPrefix}${by} (priority ${higher} > ${lower}).`;
}

export function updateReason({ revision }: { readonly revision: number }): string {
  return `${updatedPrefix}${revision}.`;
}

export function replacesLostReason(facts: Facts, lost: Task): string {
  const what = facts.whatWasLost(lost) === "node" ? "which" : "whose container engine";
  return `Replaces the task on ${facts.nodeNameOf(lost)}, ${what} was lost.`;
}

export function lockedReason(purpose: string): string {
  return `${lockedPrefix}${purpose}.`;
}

/** Whether it was stopped for work on a volume: the data is that of its slot, and of no other. */
export function wasLockedOut({ desired, stopReason = "" }: Task): boolean {
  return desired === "stopped" && stopReason.startsWith(lockedPrefix);
}

/** Any reason, of a task that has volumes which no manifest names. */
export function withVolumesLeft(reason: string): string {
  return `${reason}${volumesSuffix}`;
}

/** Whether it has left volumes for its successor that only its own node has. */
export function leftVolumes(task: Task): boolean {
  return task.desired === "stopped" && (task.stopReason?.endsWith(volumesSuffix) ?? false);
}

/** Whether the scheduler stopped this task so that another could start in its place. */
export function wasStoppedFirst({ desired, stopReason = "" }: Task): boolean {
  const isMeant = stopReason.startsWith(updatedPrefix) || stopReason.startsWith(dependencyReason);
  return desired === "stopped" && isMeant;
}

/** Whether the scheduler stopped this task to make room for one of a higher priority. */
export function wasPreempted(task: Task): boolean {
  return task.desired === "stopped" && (task.stopReason?.startsWith(preemptedPrefix) ?? false);
}

/** Whether it was stopped because its machine could not start it. */
export function wasNotStarted({ desired, stopReason = "" }: Task): boolean {
  return desired === "stopped" && stopReason.startsWith(notStartedPrefix);
}

/** Whether the scheduler stopped this task because its node had given it up. */
export function wasStoppedAsFailed(task: Task): boolean {
  return task.desired === "stopped" && (task.stopReason?.startsWith(failedPrefix) ?? false);
}
