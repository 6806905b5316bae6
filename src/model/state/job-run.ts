// The runs of a job and the results of their tasks, as stored in the replicated state.

import type { StoredFailure } from "../reasons/stored-failure.ts";

/**
 * The result of a job's task. It is replicated, because a task that succeeded must never run again.
 */
export type TaskResult = {
  readonly outcome: "succeeded" | "failed";
  readonly exitCode?: number;
  /** The failure message. Empty on success. */
  readonly message: string;
  /** Absent below cluster version 9. Read it with `resultFailureOf`. */
  readonly failure?: StoredFailure;
  /** Wall-clock time on the task's node. */
  readonly atMs: number;
};

/**
 * - `skipped`: it was due while the previous run was still active, or it had failed before a restore.
 * - `replaced`: it was stopped in favor of a newer run.
 */
export type JobRunState = "active" | "succeeded" | "failed" | "skipped" | "replaced";

/** The number of a run's tasks per outcome. */
export type RunCounts = { readonly succeeded: number; readonly failed: number };

/** One run of a job. A scheduled run is identified by its due time, whichever leader starts it. */
export type JobRun = {
  /** Increments per service. */
  readonly number: number;
  /** `node`: a `pre_start` step prepares the storage that its earlier runs have left out. */
  readonly trigger: "deploy" | "schedule" | "manual" | "node";
  /** The scheduled wall-clock time. */
  readonly dueAtMs?: number;
  /** The revision of the run's tasks, even if the service has a newer one by now. */
  readonly revision: number;
  readonly startedAtMs: number;
  readonly state: JobRunState;
  readonly endedAtMs?: number;
  /** Why the run ended. Empty on success. */
  readonly message: string;
  /** Recorded at the end, since a run outlives its tasks. Absent if none were recorded. */
  readonly counts?: RunCounts;
  /**
   * In a batch job, the outcomes so far. They still count when their tasks are deleted. Another job
   * that runs at most once counts only its interrupted tasks here.
   */
  readonly attempts?: { readonly succeededSlots: readonly number[]; readonly failed: number };
  readonly cause?: RunFailureCause;
  /**
   * The task failure that the message of a failed run quotes, or null if it quotes none. Absent
   * below cluster version 9. Read it with `runFailureOf`.
   */
  readonly failure?: StoredFailure | null;
  /** The record remains only so that its number and due time are not used again. */
  readonly isDeleted?: true;
  /** A user deleted it, which ends its alert. */
  readonly isDismissed?: true;
  /** Its database has since got other data, so the next deploy runs the job again. */
  readonly isOutdated?: true;
};

/** The limit that the failed run of a batch job or hook has exceeded. */
export type RunFailureCause = "backoff_limit" | "deadline";

/** The scheduler's decision to start, end or delete a run. */
export type RunChange =
  | { readonly kind: "start"; readonly run: JobRun }
  | {
      readonly kind: "end";
      readonly number: number;
      readonly state: Exclude<JobRunState, "active">;
      readonly atMs: number;
      readonly message: string;
      readonly counts?: RunCounts;
      readonly cause?: RunFailureCause;
      readonly failure?: StoredFailure | null;
    }
  | { readonly kind: "delete"; readonly number: number };

/** Counts the results among the given tasks of a run. */
export function countResults(
  run: Pick<JobRun, "number" | "attempts">,
  tasks: readonly { readonly run?: number; readonly result?: TaskResult }[],
): RunCounts {
  if (run.attempts)
    return { succeeded: run.attempts.succeededSlots.length, failed: run.attempts.failed };
  const outcomes = tasks.flatMap((task) =>
    task.run === run.number && task.result !== undefined ? [task.result.outcome] : [],
  );
  const succeeded = outcomes.filter((outcome) => outcome === "succeeded").length;
  return { succeeded, failed: outcomes.length - succeeded };
}

/** Number of finished runs kept in the history. */
export const maxEndedRuns = 20;

/** Applies a change to a job's runs. Returns undefined if the change is stale. */
export function applyRunChange(
  runs: readonly JobRun[],
  change: RunChange,
  { keepsUntilDeleted = false } = {},
): readonly JobRun[] | undefined {
  if (change.kind === "delete")
    return runs.map((run) => (run.number === change.number ? { ...run, isDeleted: true } : run));
  if (change.kind === "end") {
    const { number, state, atMs, message, counts, cause, failure } = change;
    const end = {
      state,
      endedAtMs: atMs,
      ...(counts && { counts }),
      ...(cause && { cause }),
      ...(failure !== undefined && { failure }),
    };
    return runs.map((run) =>
      run.number === number && run.state === "active"
        ? { ...run, ...end, message: message || run.message }
        : run,
    );
  }
  const isStale = runs.some(
    ({ number, dueAtMs }) =>
      number >= change.run.number || (dueAtMs !== undefined && dueAtMs === change.run.dueAtMs),
  );
  if (isStale) return undefined;
  const ended = runs.filter(({ state }) => state !== "active").slice(-maxEndedRuns + 1);
  const isKept = (run: JobRun) => (keepsUntilDeleted ? !run.isDeleted : run.state === "active");
  return runs.filter((run) => isKept(run) || ended.includes(run)).concat(change.run);
}
