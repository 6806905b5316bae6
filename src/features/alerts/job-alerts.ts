// Detects jobs whose runs fail, hang or do not start.

import { formatIsoTime } from "../../lib/format-time.ts";
import type { ServiceKey } from "../../lib/index.ts";
import { isJobMode, type TaskTemplate } from "../../model/spec/index.ts";
import { runsOnlyOnce } from "../../model/spec/pods/run-once.ts";
import { missedAfterMs, nextScheduledMs } from "../../model/spec/schedule-times.ts";
import { handledUntilMs } from "../../model/state/fsm/apply-jobs.ts";
import { areRevisionsEquivalent, type JobRun, type Service } from "../../model/state/index.ts";
import { isWithheld } from "../../model/state/migrations.ts";
import { runFailureOf } from "../../model/state/stored-reasons.ts";
import { commandAction, logsAction, runLogsAction, whyAction } from "./actions.ts";
import { type AlertCandidate, serviceSubject } from "./alert.ts";
import type { AlertContext, EvaluatedService } from "./context.ts";
import { describeFailureForAlert } from "./describe-failure.ts";
import { toClause } from "./grammar.ts";

/** How far a run may reach past the next due time, if the one after that is further away. */
const maxOverrunMs = 3_600_000;

export function detectFailedRun(
  context: AlertContext,
  { key, service }: EvaluatedService,
): readonly AlertCandidate[] {
  const { spec } = service;
  const run = findLastOutcome(service);
  // The client of a one-off command gets the result directly.
  if (!isJobMode(spec.mode) || spec.removedAtEnd) return [];
  if (run?.state !== "failed" || run.isDismissed) return [];
  if (hasGoneBack(service, run)) return [];
  // A changed job runs again at once, unless it has a schedule.
  if (!spec.schedule && !areRevisionsEquivalent(service, run.revision, service.revision)) return [];
  const { hasOutput, ...alert } = describeFailedRun(context, run, spec.template);
  const runsOnce = runsOnlyOnce(spec);
  return [
    {
      ...serviceSubject(key, "job_failed"),
      ...alert,
      remedy: runsOnce
        ? "Fix the cause, delete the job, and apply its manifest again."
        : "Fix the cause, and run the job again.",
      actions: [
        hasOutput ? runLogsAction(key, run.number) : whyAction(key),
        ...(runsOnce || spec.schedule?.refusesManualRun ? [] : [runAction("Run again", key)]),
      ],
    },
  ];
}

/** Continues the alerts of failed jobs that their time to live has removed. */
export function detectExpiredJobs(context: AlertContext): readonly AlertCandidate[] {
  return (context.state.expiredJobs ?? []).map(({ key, run }) => {
    const { hasOutput: _hasOutput, ...alert } = describeFailedRun(context, run, undefined);
    return {
      ...serviceSubject(key, "job_failed"),
      ...alert,
      remedy: "Its time to live has removed the job: fix the cause, and apply its manifest again.",
      actions: [commandAction("Dismiss", `skein rm ${key}`, key)],
    };
  });
}

/** Neither a new revision is evidence, nor that skipped runs have displaced the failed one. */
export function hasJobRecovered(service: Service): boolean {
  const run = findLastOutcome(service);
  if (!isJobMode(service.spec.mode) || hasGoneBack(service, run)) return true;
  return run?.state === "succeeded" || run?.isDismissed === true;
}

/** Whether the project has gone back since a run, so that only a deploy repeats it. */
function hasGoneBack(service: Service, run: JobRun | undefined): boolean {
  return isWithheld(service) && run?.revision !== service.revision;
}

/** Includes runs that a time to live or a history limit has deleted. */
function findLastOutcome({ runs }: Service): JobRun | undefined {
  return runs?.findLast(({ state }) => state === "succeeded" || state === "failed");
}

export function describeFailedRun(
  { audience }: AlertContext,
  run: JobRun,
  template: TaskTemplate | undefined,
) {
  const reported = runFailureOf(run);
  const failure =
    reported &&
    describeFailureForAlert(reported, { audience, template, node: "its node", isRepeated: false });
  const cause = failure ? `its last attempt ${failure.predicate(1)}` : toClause(run.message);
  return {
    severity: "broken",
    tasks: 0,
    sinceMs: run.endedAtMs,
    cause: `Run ${run.number} of the job failed: ${cause}.`,
    hasOutput: failure?.startError === undefined,
  } as const;
}

/** Detects a schedule whose runs do not finish, or do not start. */
export function detectOverdueRun(
  context: AlertContext,
  subject: EvaluatedService,
): readonly AlertCandidate[] {
  const { key, service } = subject;
  if (service.spec.schedule === undefined || service.spec.schedule.isSuspended) return [];
  const run = findOldestUnfinished(service);
  const problem = run ? findHungRun(context, subject, run) : findMissedRun(context, subject);
  if (problem === undefined) return [];
  return [{ ...serviceSubject(key, "job_overdue"), severity: "broken", tasks: 0, ...problem }];
}

function findHungRun({ nowMs }: AlertContext, { key, service }: EvaluatedService, run: JobRun) {
  const { schedule, batch } = service.spec;
  const sinceMs = overdueAtMs(service, run);
  if (nowMs < sinceMs) return undefined;
  const effect = schedule?.overlap === "forbid" ? "it blocks later runs" : "later runs are due";
  return {
    sinceMs,
    cause:
      run.state === "active"
        ? `Run ${run.number} of the job has not finished, and ${effect}.`
        : "Each run of the job is replaced by the next before it finishes.",
    remedy: `Cancel the run, and fix what it waits for, or schedule the job less often. ${batch ? "activeDeadlineSeconds" : "`x-job.deadline`"} ends a run that hangs.`,
    actions: [
      whyAction(key),
      logsAction(key),
      commandAction("Cancel the run", `skein job cancel ${key}`, key),
    ],
  };
}

function findMissedRun({ nowMs }: AlertContext, { key, service }: EvaluatedService) {
  // A run that ended after a due time, such as a manual one, has made up for it.
  const lastEndMs = service.runs?.at(-1)?.endedAtMs ?? 0;
  const dueMs = findNextDue(service, Math.max(handledUntilMs(service, nowMs), lastEndMs));
  if (nowMs < dueMs + missedAfterMs) return undefined;
  return {
    sinceMs: dueMs,
    cause: `The run that was due at ${formatIsoTime(dueMs)} has not started.`,
    remedy:
      service.spec.batch?.startingDeadlineMs === undefined
        ? "Check that the cluster has a leader, and that the job's dependencies are ready."
        : "Run the job now, and raise startingDeadlineSeconds if a late run is better than none.",
    actions: [whyAction(key), runAction("Run now", key)],
  };
}

/** The oldest active run, or the first of the runs that have replaced each other up to it. */
function findOldestUnfinished({ runs = [] }: Service): JobRun | undefined {
  const active = runs.findIndex(({ state }) => state === "active");
  if (active < 0) return undefined;
  const lastFinished = runs
    .slice(0, active)
    .findLastIndex(({ state, isDismissed }) => state !== "replaced" || isDismissed);
  return runs[lastFinished + 1];
}

/** One overlap is normal, and so is a duration like that of the runs that have succeeded. */
function overdueAtMs(service: Service, { startedAtMs }: JobRun): number {
  const nextMs = findNextDue(service, startedAtMs);
  const byScheduleMs = Math.min(findNextDue(service, nextMs), nextMs + maxOverrunMs);
  const durations = (service.runs ?? [])
    .filter(({ state }) => state === "succeeded")
    .map((run) => (run.endedAtMs ?? run.startedAtMs) - run.startedAtMs);
  return Math.max(byScheduleMs, startedAtMs + 2 * Math.max(0, ...durations));
}

/** Time zone arithmetic is too slow to repeat in every evaluation. */
const lastDueTimes = new WeakMap<Service, Map<number, number>>();
const maxCachedDueTimes = 4;

/** Infinite if the job is never due again. */
function findNextDue(service: Service, afterMs: number): number {
  const { schedule } = service.spec;
  if (schedule === undefined || afterMs === Infinity) return Infinity;
  const cache = lastDueTimes.getOrInsertComputed(service, () => new Map());
  if (cache.size > maxCachedDueTimes) cache.clear();
  return cache.getOrInsertComputed(afterMs, () => nextScheduledMs(schedule, afterMs));
}

function runAction(label: string, key: ServiceKey) {
  return commandAction(label, `skein job run ${key}`, key);
}
