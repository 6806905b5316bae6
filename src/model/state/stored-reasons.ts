// Writes and reads why a task stopped, and why a task or a job run failed.
//
// Every record has a sentence for users. From cluster version 9 on it also has codes, and readers
// use only those. An older record is never rewritten: its codes are parsed from its sentence.

import {
  decodeStoredFailure,
  parseLegacyStopCode,
  parseLegacyVolumesLeft,
} from "../reasons/legacy/state.ts";
import type { TaskFailure } from "../reasons/schemas.ts";
import { formatStopCause, maxStopReasonLength, type StopCause } from "../reasons/stop-cause.ts";
import { fromStoredFailure, toStoredFailure } from "../reasons/stored-failure.ts";
import type { JobRun, TaskResult } from "./job-run.ts";
import type { Task, TaskStop } from "./task.ts";

type StopFields = Pick<Task, "desired" | "stopReason" | "stopRecord">;
type FailureRecord = Pick<TaskResult, "message" | "failure">;

/** The limit of the texts in a task's status, which is rebuilt from its result. */
const maxResultTextLength = 1_000;

export type StopOptions = {
  readonly failure?: TaskFailure | undefined;
  /** The task leaves volumes for its successor that only its own node has. */
  readonly leavesVolumes?: boolean;
};

/** What to store for a stop. */
export function recordStop(
  cause: StopCause,
  { failure, leavesVolumes = false }: StopOptions = {},
): TaskStop {
  const sentence = formatStopCause(cause, failure);
  const reason = leavesVolumes ? `${sentence} Its volumes wait on its node.` : sentence;
  const record = {
    cause,
    ...(failure && { failure: toStoredFailure(failure, maxStopReasonLength) }),
    ...(leavesVolumes && { leavesVolumes }),
  };
  return { reason, record };
}

/** What a task's result stores of its failure, if it has one. */
export function recordResultFailure(failure: TaskFailure | undefined): FailureRecord {
  if (failure === undefined) return { message: "" };
  return { message: failure.message, failure: toStoredFailure(failure, maxResultTextLength) };
}

/** What a failed run stores of the task failure that its message quotes, if it quotes one. */
export function recordRunFailure(failure: TaskFailure | undefined): Pick<JobRun, "failure"> {
  return { failure: failure === undefined ? null : toStoredFailure(failure, maxResultTextLength) };
}

/**
 * Undefined for a task that was not stopped. An older record has a code only if a decision depends
 * on it, and only one of release 0.3 can be `displaced`.
 */
export function stopCodeOf(task: StopFields): StopCause["code"] | "displaced" | undefined {
  if (task.desired !== "stopped") return undefined;
  if (task.stopRecord === undefined) return parseLegacyStopCode(task.stopReason);
  return task.stopRecord.cause.code;
}

/** Whether the scheduler stopped the task because its node could not run it. */
export function wasStoppedAsFailed(task: StopFields): boolean {
  const code = stopCodeOf(task);
  return code === "failed" || code === "not_started";
}

/** Whether the task left volumes for its successor that only its own node has. */
export function hasLeftVolumes(task: StopFields): boolean {
  if (task.desired !== "stopped") return false;
  if (task.stopRecord === undefined) return parseLegacyVolumesLeft(task.stopReason);
  return task.stopRecord.leavesVolumes === true;
}

/** The failure that a task's stop reason quotes. */
export function stopFailureOf({ stopReason, stopRecord }: StopFields): TaskFailure | undefined {
  if (stopRecord === undefined) return decodeStoredFailure(stopReason);
  return stopRecord.failure && fromStoredFailure(stopRecord.failure);
}

/** The failure that a task's result quotes. A result without a failure has an empty message. */
export function resultFailureOf({ message, failure }: FailureRecord): TaskFailure | undefined {
  return failure === undefined ? decodeStoredFailure(message) : fromStoredFailure(failure);
}

/** The task failure that a run's message quotes. */
export function runFailureOf({ state, cause, message, failure }: JobRun): TaskFailure | undefined {
  if (state !== "failed" || cause === "deadline" || failure === null) return undefined;
  return failure === undefined ? decodeStoredFailure(message) : fromStoredFailure(failure);
}
