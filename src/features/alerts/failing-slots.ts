// Finds the slots of a service whose tasks are failing, and describes each failure.

import {
  findReplicaFailures,
  isInterruption,
  type ReplicaFailure,
  shouldRun,
} from "../../api/views/rollout/replica-failures.ts";
import { pluralize } from "../../lib/pluralize.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import { nodeName, type TaskStatus, templateOf } from "../../model/state/index.ts";
import { isStoppingTasks } from "../../model/state/scheduling/shutdown.ts";
import type { PendingReplica } from "../../scheduler/index.ts";
import type { AlertContext, EvaluatedService } from "./context.ts";
import {
  describeFailureForAlert,
  type FailureContext,
  type FailureDescription,
} from "./describe-failure.ts";
import { byCount } from "./grammar.ts";
import type { TaskObservation } from "./task-observer.ts";

const unknownFailure: TaskFailure = { reason: "unknown", message: "", details: {} };

export type FailingSlot = Pick<
  ReplicaFailure,
  "task" | "stableMs" | "sinceMs" | "isNew" | "isServed"
> & {
  readonly failure: FailureDescription;
};

/** Most task lists keep their identity between evaluations, and need no second scan. */
const allHealthyCache = new WeakMap<readonly TaskObservation[], boolean>();

export function findFailingSlots(
  context: AlertContext,
  { service, taskObservations: tasks, slotCount: slots }: EvaluatedService,
  unplaced: readonly PendingReplica[],
): readonly FailingSlot[] {
  if (allHealthyCache.getOrInsertComputed(tasks, () => tasks.every(({ isHealthy }) => isHealthy)))
    return [];
  const failures = findReplicaFailures(context, { service, tasks, slots, unplaced });
  return failures
    .filter(({ task }) => !isStoppingTasks(context.state.nodes.get(task.nodeId)))
    .map((each) => ({ ...each, failure: describeSlotFailure(context, each) }));
}

function describeSlotFailure(
  { state, audience }: AlertContext,
  { task, status, reason, failure = unknownFailure, isRepeated = false }: ReplicaFailure,
): FailureDescription {
  const node = nodeName(state, task.nodeId);
  const context = { audience, template: templateOf(state, task), node, isRepeated };
  if (reason === "task_failed") return describePermanentFailure(failure, context);
  if (reason === "start_slow") return describeSlowStart(status, node);
  // In an unhealthy pod, the status may hold another container's failure, or none.
  const isProbe =
    shouldRun(task) && status?.health === "unhealthy" && failure.reason !== "hook_failed";
  return describeFailureForAlert(
    isProbe ? { ...failure, reason: "probe_failed" } : failure,
    context,
  );
}

function describePermanentFailure(
  reported: TaskFailure,
  context: FailureContext,
): FailureDescription {
  const { predicate } = describeFailureForAlert(reported, context);
  const what = (count: number) =>
    isInterruption(reported)
      ? `stopped with the container engine of ${context.node}`
      : predicate(count);
  const { maxAttempts } = context.template?.restart ?? {};
  const why = maxAttempts
    ? `Its restart policy gave up after ${pluralize(maxAttempts, "restart")}`
    : "Its restart policy does not restart it";
  return {
    reason: "task_failed",
    predicate: what,
    remedy: `${why}: fix the cause, then restart or redeploy the service.`,
  };
}

function describeSlowStart(status: TaskStatus | undefined, node: string): FailureDescription {
  const dependency = status?.details?.dependency;
  if (dependency !== undefined) {
    return {
      reason: "start_slow",
      predicate: (count) => `${byCount(count, "waits", "wait")} for ${dependency} to start`,
      remedy: `Check why ${dependency} is slow to start. The wait has a time limit.`,
    };
  }
  const step =
    status === undefined
      ? `${node} has reported no status`
      : status.phase === "preparing"
        ? `${node} is still fetching the image`
        : `${node} is still starting the container`;
  return {
    reason: "start_slow",
    predicate: (count) => `${byCount(count, "has", "have")} not started: ${step}`,
    remedy: `A large image or a slow init container may need more time; otherwise check the container engine on ${node}.`,
  };
}
