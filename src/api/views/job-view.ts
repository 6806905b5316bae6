import { formatIsoTime } from "../../lib/format-time.ts";
import { isJobMode } from "../../model/spec/index.ts";
import { nextScheduledMs } from "../../model/spec/schedule-times.ts";
import { handledUntilMs } from "../../model/state/fsm/apply-jobs.ts";
import { countResults, type JobRun, type Service, type Task } from "../../model/state/index.ts";
import { isWithheld } from "../../model/state/migrations.ts";
import { runFailureOf } from "../../model/state/stored-reasons.ts";
import type { JobView, RunView } from "../contract/workloads/services.ts";

/** Builds the view of a job's schedule and runs. Null for a long-running service. */
export function jobView(service: Service, tasks: readonly Task[], nowMs: number): JobView | null {
  const { mode, schedule } = service.spec;
  if (!isJobMode(mode)) return null;
  const runs = (service.runs ?? []).map((run) => runView(run, tasks));
  const completions = mode.kind === "replicated-job" ? mode.completions : null;
  return {
    completions,
    retries: mode.retries,
    schedule: schedule === undefined ? null : { ...schedule },
    nextDueAt: nextDue(service, nowMs),
    ...(isWithheld(service) && { skipsRun: true }),
    runs,
  };
}

function nextDue(service: Service, nowMs: number): string | null {
  const { schedule } = service.spec;
  if (schedule === undefined || schedule.isSuspended) return null;
  const dueMs = nextScheduledMs(schedule, Math.max(nowMs, handledUntilMs(service, nowMs)));
  return dueMs === Infinity ? null : formatIsoTime(dueMs);
}

function runView(run: JobRun, tasks: readonly Task[]): RunView {
  const { succeeded, failed } = run.counts ?? countResults(run, tasks);
  const failure = runFailureOf(run);
  return {
    number: run.number,
    trigger: run.trigger,
    state: run.state,
    revision: run.revision,
    dueAt: run.dueAtMs === undefined ? null : formatIsoTime(run.dueAtMs),
    startedAt: formatIsoTime(run.startedAtMs),
    endedAt: run.endedAtMs === undefined ? null : formatIsoTime(run.endedAtMs),
    succeeded,
    failed,
    message: run.message,
    ...(failure && { failure }),
  };
}
