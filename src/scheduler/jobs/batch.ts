// The limits of batch jobs: when a run fails, and how long finished runs are kept.

import type { ServiceKey } from "../../lib/index.ts";
import { reportedFailure, uncodedFailure } from "../../model/reasons/failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { BatchSpec } from "../../model/spec/pods/batch-spec.ts";
import type { JobRun, RunFailureCause } from "../../model/state/job-run.ts";
import { recordResultFailure, resultFailureOf } from "../../model/state/stored-reasons.ts";
import type { PlanDraft } from "../plan-draft.ts";

const maxDetailLength = 1_000;

/** Why a run ends. */
export type RunEnd = {
  readonly message: string;
  readonly cause?: RunFailureCause;
  /** The task failure that the message quotes. */
  readonly failure?: TaskFailure;
};

export function findExceededLimit(
  draft: PlanDraft,
  key: ServiceKey,
  { backoffLimit = Infinity, deadlineMs, isSuspended }: BatchSpec,
  run: JobRun,
): RunEnd | undefined {
  const { view } = draft;
  const tasks = draft.runningTasks(key).filter((task) => task.run === run.number);
  // Sidecars restart under any policy, which counts only if the other containers may too.
  const restartsInPlace =
    view.service(key)?.templates.get(run.revision)?.restart.condition !== "none";
  const statuses = tasks.flatMap(
    (task) => (!task.result && restartsInPlace && view.status(task)) || [],
  );
  const restarts = statuses.reduce(
    (sum, each) => sum + each.restarts - (each.interruptions ?? 0),
    0,
  );
  if ((run.attempts?.failed ?? 0) > backoffLimit || restarts >= Math.max(1, backoffLimit)) {
    const failures = [
      ...tasks.flatMap(({ result }) => (result?.outcome === "failed" ? [result] : [])),
      ...statuses.map((status) => recordResultFailure(reportedFailure(status))),
    ];
    const last = failures.findLast(({ message }) => message !== "");
    const detail = last?.message ?? "its pods failed or were deleted";
    const lastFailure = last && resultFailureOf(last);
    return {
      cause: "backoff_limit",
      message: `The run reached its backoff limit of ${backoffLimit}: ${detail.slice(0, maxDetailLength)}`,
      failure: lastFailure ?? uncodedFailure(detail),
    };
  }
  return isSuspended ? undefined : findMissedDeadline(draft, run, deadlineMs);
}

export function findMissedDeadline(
  draft: PlanDraft,
  run: JobRun,
  deadlineMs: number | undefined,
): RunEnd | undefined {
  if (deadlineMs === undefined) return undefined;
  draft.wakeAt(run.startedAtMs + deadlineMs);
  if (!draft.view.hasPassed(run.startedAtMs + deadlineMs)) return undefined;
  return {
    cause: "deadline",
    message: `The run exceeded its deadline of ${deadlineMs / 1_000} s.`,
  };
}

/** Deletes the finished runs of a schedule that are beyond its history or their time to live. */
export function deleteExpiredRuns(
  draft: PlanDraft,
  key: ServiceKey,
  { history, ttlMs }: BatchSpec,
  runs: readonly JobRun[],
): void {
  const room = { succeeded: 3, failed: 1, replaced: 0, skipped: 0, ...history };
  for (const { state, number, isDeleted, endedAtMs = 0 } of runs.toReversed()) {
    if (state === "active" || isDeleted) continue;
    room[state] -= 1;
    const expiryMs = ttlMs === undefined ? undefined : draft.view.expiryOf(endedAtMs, ttlMs);
    if (room[state] < 0 || (expiryMs !== undefined && draft.view.hasPassed(expiryMs)))
      draft.changeRun(key, { kind: "delete", number });
    else if (expiryMs !== undefined) draft.wakeAt(expiryMs);
  }
}
