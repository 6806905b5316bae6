import type { IPod } from "kubernetes-models/v1/Pod";
import type { CommandOf } from "../../../model/state/apply-result.ts";
import type { DeleteOptions, RequestContext } from "../resource.ts";
import { findPodTask } from "./find-task.ts";

/** Keeps the agent's timers within their range. */
const maxGraceSeconds = 7 * 86_400;

/** The command that deletes a Pod by stopping its task. Undefined if it has no task. */
export function planPodStop(
  pod: IPod,
  { gracePeriodSeconds: seconds }: DeleteOptions,
  { view, nowMs, findings }: RequestContext,
): CommandOf<"stop_task"> | undefined {
  const task = findPodTask(view, pod);
  if (task === undefined) return undefined;
  const command = { kind: "stop_task", service: task.service, taskId: task.id, nowMs } as const;
  if (seconds === undefined) return command;
  if (task.desired === "stopped" && seconds !== 0)
    findings.warn(
      "gracePeriodSeconds",
      "the pod is already terminating, and keeps its grace period",
    );
  const graceMs = Math.min(Math.max(seconds, 1), maxGraceSeconds) * 1_000;
  return { ...command, graceMs, isForced: seconds === 0 };
}
