// Builds a service's conditions: Available, Progressing and ReplicaFailure.

import type { ServiceView } from "../../contract/index.ts";
import type { ReplicaFailure, ReplicaFailureReason } from "./replica-failures.ts";
import type { RolloutVerdict } from "./verdict.ts";

type ServiceCondition = NonNullable<ServiceView["conditions"]>[number];

/**
 * Every message is a constant. So a condition holds nothing to redact, and it causes a watch update
 * only when its reason changes. `docs/reference/codes.md` lists these tables.
 */
type Table<Reason extends string> = Readonly<
  Record<Reason, readonly [status: ServiceCondition["status"], message: string]>
>;

const available = {
  AllReplicasReady: ["True", "All desired replicas are ready."],
  SomeReplicasReady: ["True", "Fewer replicas are ready than desired."],
  Asleep: ["True", "The service has scaled to zero; the next request wakes it."],
  NoReplicasReady: ["False", "No replica is ready."],
  NoReplicasDesired: ["False", "No replica is meant to run."],
} as const satisfies Table<string>;

const progressing: Table<RolloutVerdict["reason"]> = {
  Complete: ["True", "The rollout is complete."],
  InProgress: ["True", "Tasks are starting, stopping or running a job."],
  CanaryReady: ["Unknown", "The canary is ready; the rollout waits to be resumed."],
  Paused: ["Unknown", "The rollout was paused by a user."],
  WaitingForDependency: ["Unknown", "Tasks wait for another service or for an image."],
  RolledBack: ["False", "The update failed and was rolled back."],
  UpdateFailed: ["False", "The update failed and is paused."],
  JobFailed: ["False", "The last run of the job failed."],
  DependencyFailed: ["False", "Tasks wait for a job whose last run failed."],
  Unschedulable: ["False", "Some tasks fit on no node."],
  BackingOff: ["False", "Tasks failed and are replaced after a delay."],
  TasksFailing: ["False", "Tasks do not start or do not stay up."],
  ProgressDeadlineExceeded: ["False", "Tasks did not become ready in time."],
};

const replicaFailure = {
  NoFailure: ["False", "No replica is failing."],
  CrashLoop: ["True", "A container exits repeatedly."],
  OOMKilled: ["True", "A container was killed for lack of memory."],
  Unhealthy: ["True", "A health check or hook fails."],
  NotListening: ["True", "A container does not listen on its ports."],
  ImageUnavailable: ["True", "An image cannot be fetched."],
  StartFailed: ["True", "A container cannot be started."],
  StartSlow: ["True", "A container takes unusually long to start."],
  TaskPaused: ["True", "A container was paused in its engine."],
  TaskFailed: ["True", "A task failed, and its restart policy does not restart it."],
} as const satisfies Table<string>;

export const conditionTables = {
  Available: available,
  Progressing: progressing,
  ReplicaFailure: replicaFailure,
};

const failureReasons: Readonly<Record<ReplicaFailureReason, keyof typeof replicaFailure>> = {
  crash_loop: "CrashLoop",
  out_of_memory: "OOMKilled",
  unhealthy: "Unhealthy",
  not_listening: "NotListening",
  image_unavailable: "ImageUnavailable",
  start_failed: "StartFailed",
  start_slow: "StartSlow",
  task_paused: "TaskPaused",
  task_failed: "TaskFailed",
};

export function formatConditions(
  service: ServiceView,
  verdict: RolloutVerdict,
  [failure]: readonly ReplicaFailure[],
): ServiceCondition[] {
  return [
    ...(service.job === null ? [condition("Available", available, availability(service))] : []),
    condition("Progressing", progressing, verdict.reason),
    condition(
      "ReplicaFailure",
      replicaFailure,
      failure ? failureReasons[failure.reason] : "NoFailure",
    ),
  ];
}

function availability({ desired, running, isAsleep }: ServiceView): keyof typeof available {
  if (running > 0) return running < desired ? "SomeReplicasReady" : "AllReplicasReady";
  if (isAsleep) return "Asleep";
  return desired === 0 ? "NoReplicasDesired" : "NoReplicasReady";
}

function condition<Reason extends string>(
  type: keyof typeof conditionTables,
  table: Table<Reason>,
  reason: Reason,
): ServiceCondition {
  const [status, message] = table[reason];
  return { type, status, reason, message };
}
