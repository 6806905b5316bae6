// Decides whether a rollout is complete, in progress or failed.

import { staysDownAfterFailure } from "../../../model/spec/restart-rules.ts";
import { startDeadlineMs } from "../../../model/spec/start-deadline.ts";
import type { PendingView, RunView, ServiceView, TaskView } from "../../contract/index.ts";

/** Failing tasks end a rollout only after this long without progress. */
export const failureGraceMs = 30_000;
/** Pending slots are evidence only after this long without progress: most are filled sooner. */
export const pendingGraceMs = 10_000;
/** A task with this many restarts is not expected to recover. */
const maxRestarts = 3;
const pullDeadlineMs = 600_000;

export type RolloutVerdict =
  | { readonly reason: "Complete" | "CanaryReady" | "InProgress" }
  | { readonly reason: "RolledBack" | "UpdateFailed" | "Paused" | "BackingOff" }
  | { readonly reason: "JobFailed"; readonly run: RunView }
  | { readonly reason: "DependencyFailed"; readonly job: string }
  | {
      readonly reason: "Unschedulable" | "WaitingForDependency";
      readonly pending: readonly PendingSlot[];
    }
  | { readonly reason: "TasksFailing"; readonly tasks: readonly TaskView[] }
  | {
      readonly reason: "ProgressDeadlineExceeded";
      readonly tasks: readonly TaskView[];
      readonly stalledMs: number;
    };

type PendingSlot = Pick<PendingView, "cause" | "reason" | "message" | "details">;

export type RolloutStall = {
  /** All tasks of the service. */
  readonly tasks: readonly TaskView[];
  /** The time since the rollout last made progress. */
  readonly stalledMs: number;
  /** The part of that time spent in the current stage: pulling the image, or starting. */
  readonly inStageMs: number;
};

/** Information beyond the service's view. A missing field never makes a rollout fail. */
export type RolloutEvidence = {
  /** The run of a job to judge. Default: the last run of the current revision. */
  readonly run?: number | undefined;
  /** Judges only the replicas, because a pause or rollback belongs to another change. */
  readonly ignoresHalt?: boolean;
  /** Tasks of the current revision that failed recently, even if they run at this moment. */
  readonly unstable?: readonly TaskView[];
  /** Names of the jobs in the namespace whose last run failed. */
  readonly failedJobs?: ReadonlySet<string>;
  /** Slots for which the scheduler creates no task. */
  readonly pending?: readonly PendingSlot[];
  readonly stall?: RolloutStall | undefined;
};

/**
 * Reads only API views, so the daemon (for `conditions`) and a waiting client share it, whatever
 * the daemon's version.
 */
export function rolloutVerdict(
  service: ServiceView,
  evidence: RolloutEvidence = {},
): RolloutVerdict {
  const { ignoresHalt, unstable = [], failedJobs, pending = [], stall } = evidence;
  // A halt comes first: after a rollback all replicas are ready, but not with the requested spec.
  return (
    (ignoresHalt ? undefined : checkHalt(service)) ??
    (service.job === null ? checkReplicas(service, unstable) : checkRun(service, evidence.run)) ??
    (failedJobs && checkDependencies(service, failedJobs)) ??
    checkPending(service, pending) ??
    (stall && checkStall(service, stall)) ?? { reason: "InProgress" }
  );
}

function checkHalt({ rollout, pauseCause, spec }: ServiceView): RolloutVerdict | undefined {
  if (spec.update.pods?.isPaused || spec.batch?.isSuspended) return { reason: "Paused" };
  if (rollout === "rolled_back") return { reason: "RolledBack" };
  if (rollout === "normal" || pauseCause === "canary") return undefined;
  return { reason: pauseCause === "asked" ? "Paused" : "UpdateFailed" };
}

function checkReplicas(
  service: ServiceView,
  unstable: readonly TaskView[],
): RolloutVerdict | undefined {
  const { desired, running, updated, stopping, rollout, pauseCause } = service;
  const failing = unstable.filter(keepsFailing);
  if (failing.length > 0) return { reason: "TasksFailing", tasks: failing };
  // A paused rollout keeps replicas of the old revision.
  const isUpdated = updated === desired || rollout === "paused";
  if (!isUpdated || running !== desired || stopping > 0 || unstable.length > 0) return undefined;
  return { reason: pauseCause === "canary" ? "CanaryReady" : "Complete" };
}

function checkRun(
  { job, revision, spec }: ServiceView,
  number: number | undefined,
): RolloutVerdict | undefined {
  // Deploying a scheduled job does not wait for its next run.
  if (job?.schedule && number === undefined) return { reason: "Complete" };
  const run = job?.runs.findLast((each) =>
    number === undefined ? spec.batch || each.revision === revision : each.number === number,
  );
  if (run === undefined && number === undefined && job?.skipsRun) return { reason: "Complete" };
  if (run === undefined || run.state === "active") return undefined;
  return run.state === "failed" ? { reason: "JobFailed", run } : { reason: "Complete" };
}

function checkDependencies(
  { spec, pendingReasons = [] }: ServiceView,
  failedJobs: ReadonlySet<string>,
): RolloutVerdict | undefined {
  if (!pendingReasons.some(({ reason }) => reason === "dependency")) return undefined;
  const declared = spec.dependsOn
    ?.filter(({ condition, isRequired }) => isRequired && condition === "completed")
    .map(({ service }) => service);
  // A service also waits for a migration of its release that has its image.
  const implied = pendingReasons
    .filter(({ details }) => details.failedRun !== undefined)
    .map(({ details }) => details.dependency ?? "");
  const job = [...(declared ?? []), ...implied].find((name) => failedJobs.has(name));
  return job === undefined ? undefined : { reason: "DependencyFailed", job };
}

function checkPending(
  { job, stopping, spec }: ServiceView,
  slots: readonly PendingSlot[],
): RolloutVerdict | undefined {
  // A task that still drains its requests is about to free capacity.
  if (stopping > 0) return undefined;
  const has = (cause: PendingSlot["cause"]) => slots.some((slot) => slot.cause === cause);
  // A job has its own retry limit, and its run reports the failure.
  if (job === null && has("backing_off")) return { reason: "BackingOff" };
  // An ordinal that waits for a lower one is part of a normal start, a budget of a drain, and
  // another member's turn or a restore point of an update.
  const pending = slots
    .filter(
      ({ reason }) =>
        !["disruption_budget", "awaiting_member", "saving_data", "returning_data"].includes(
          reason ?? "",
        ),
    )
    .filter(
      ({ cause, reason }) =>
        cause === "unplaceable" ||
        (cause === "waiting_for_dependency" && !(spec.update.pods && reason === "dependency")),
    );
  if (pending.length === 0) return undefined;
  return { reason: has("unplaceable") ? "Unschedulable" : "WaitingForDependency", pending };
}

function checkStall(service: ServiceView, stall: RolloutStall): RolloutVerdict | undefined {
  const { stalledMs, inStageMs } = stall;
  const tasks = blockingTasks(service, stall.tasks);
  const missing = service.desired - service.updated;
  if (tasks.length === 0 || missing <= 0) return undefined;
  // Only on a first deploy: in an update, `failure_action` decides what follows.
  const isFinal =
    haveFailedPermanently(service, tasks) &&
    tasks.length >= missing &&
    stall.tasks.every(({ revision }) => revision === service.revision);
  if (
    isFinal ||
    (stalledMs >= failureGraceMs && tasks.every((each) => keepsFailing(each) || cannotStart(each)))
  ) {
    return { reason: "TasksFailing", tasks };
  }
  if (inStageMs < progressDeadlineMs(service, tasks)) return undefined;
  if (service.spec.owner) return { reason: "ProgressDeadlineExceeded", tasks, stalledMs };
  // A node counts the same deadline from the start of the container, and reports the outcome.
  if (tasks.some(({ isInStartGrace }) => isInStartGrace)) return undefined;
  if (tasks.every(failsHealthCheck) && !service.spec.template.healthCheck?.keepUnhealthy)
    return { reason: "TasksFailing", tasks };
  return { reason: "ProgressDeadlineExceeded", tasks, stalledMs };
}

function progressDeadlineMs({ spec }: ServiceView, tasks: readonly TaskView[]): number {
  if (spec.update.pods) return spec.update.pods.progressDeadlineMs ?? pullDeadlineMs;
  if (tasks.some(isPulling)) return pullDeadlineMs;
  const isChecked =
    spec.template.healthCheck !== undefined || tasks.some(({ health }) => health !== "none");
  return startDeadlineMs(spec, isChecked ? spec.template : undefined);
}

/** The tasks that the rollout waits for. A job's failed attempt is not one: another may follow. */
export function blockingTasks(
  { job }: ServiceView,
  tasks: readonly TaskView[],
): readonly TaskView[] {
  return tasks.filter((task) => isUnready(task) && !(job !== null && task.status === "failed"));
}

/** Whether the task should serve and does not. */
export function isUnready({ desired, status, health }: TaskView): boolean {
  const isServing = status === "running" && (health === "none" || health === "healthy");
  return desired === "running" && !isServing && status !== "completed";
}

export function isPulling({ status }: TaskView): boolean {
  return status === "preparing";
}

export function canFailPermanently({ spec }: ServiceView): boolean {
  return staysDownAfterFailure(spec);
}

export function haveFailedPermanently(service: ServiceView, tasks: readonly TaskView[]): boolean {
  return canFailPermanently(service) && tasks.every(({ status }) => status === "failed");
}

/** A pod that lacks its image or a Secret never fails: it waits. */
export function cannotStart({ pod, status, failure, exitCode }: TaskView): boolean {
  return pod !== undefined && status === "preparing" && failure !== undefined && exitCode === null;
}

function keepsFailing({ restarts, status }: TaskView): boolean {
  return restarts >= maxRestarts || status === "failed";
}

function failsHealthCheck({ health, failure }: TaskView): boolean {
  return failure?.reason === "unhealthy" || health === "unhealthy";
}
