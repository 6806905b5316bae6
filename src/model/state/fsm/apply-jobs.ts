// Applies the commands that start and end job runs and suspend schedules.

import { isFarAhead, maxClockSkewMs, type ServiceKey } from "../../../lib/index.ts";
import { editMap, type MapDraft, withEntry } from "../../../lib/persistent-map.ts";
import { isJobMode } from "../../spec/index.ts";
import { runOnceAgainRemedy, runsOnlyOnce } from "../../spec/pods/run-once.ts";
import { describeScheduleOnly } from "../../spec/schedule-only.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { applyRunChange, type RunChange, type TaskResult } from "../job-run.ts";
import { runsAtMostOnce } from "../migrations.ts";
import { sameValue } from "../same-value.ts";
import type { Task } from "../task.ts";

/** Starts a run of a job now, regardless of its schedule. */
export function triggerJob(
  state: ClusterState,
  { service: key, nowMs }: CommandOf<"trigger_job">,
): ApplyResult {
  const service = state.services.get(key);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${key} not found. See: skein ls`);
  if (!isJobMode(service.spec.mode)) {
    return rejected(
      state,
      "invalid",
      `Service ${key} is a long-running service, not a job. To replace its tasks, restart it.`,
    );
  }
  if (runsOnlyOnce(service.spec)) {
    const message = `${key} runs only once. ${runOnceAgainRemedy}`;
    return rejected(state, "invalid", message);
  }
  if (service.spec.schedule?.refusesManualRun)
    return rejected(state, "invalid", describeScheduleOnly(key));
  const runs = service.runs ?? [];
  const active = runs.find((run) => run.state === "active");
  if (active !== undefined && service.spec.schedule?.overlap !== "allow") {
    const message = `Run ${active.number} of ${key} is still active. To end it: skein job cancel ${key}`;
    return rejected(state, "conflict", message);
  }
  const number = Math.max(0, ...runs.map((run) => run.number)) + 1;
  const { revision } = service;
  const run = { number, trigger: "manual", revision, startedAtMs: nowMs, state: "active" } as const;
  const next = applyServiceRunChanges(service, [{ kind: "start", run: { ...run, message: "" } }]);
  if (next === undefined)
    return rejected(
      state,
      "stale",
      `Another run of ${key} was started concurrently. See: skein ps`,
    );
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/** The scheduler then stops the run's tasks. */
export function deleteRun(
  state: ClusterState,
  { service: key, run: number, nowMs }: CommandOf<"delete_run">,
): ApplyResult {
  const service = state.services.get(key);
  const next =
    service?.spec.schedule &&
    service.runs?.some((run) => run.number === number && !run.isDeleted) &&
    applyServiceRunChanges({ ...service, version: state.index }, [
      { kind: "end", number, state: "replaced", atMs: nowMs, message: "The run was deleted." },
      { kind: "delete", number },
    ]);
  if (!next)
    return rejected(state, "not_found", `Run ${number} of ${key} not found. See: skein ps`);
  const runs = (next.runs ?? []).map((run) =>
    run.number === number ? { ...run, isDismissed: true as const } : run,
  );
  return accepted({ ...state, services: withEntry(state.services, key, { ...next, runs }) });
}

/** The scheduler then stops their tasks. A schedule goes on, so its cancelled run raises no alert. */
export function cancelRuns(
  state: ClusterState,
  { service: key, nowMs }: CommandOf<"cancel_runs">,
): ApplyResult {
  const service = state.services.get(key);
  if (!service?.runs?.some((run) => run.state === "active"))
    return rejected(state, "conflict", `${key} has no active run. See: skein job ls`);
  const end = {
    state: "failed",
    endedAtMs: nowMs,
    message: "It was cancelled.",
    failure: null,
    ...(service.spec.schedule && ({ isDismissed: true } as const)),
  } as const;
  const runs = service.runs.map((run) => (run.state === "active" ? { ...run, ...end } : run));
  const next = { ...service, runs, version: state.index };
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/** Adds the outcome of a task to its run. */
export function withAttemptCounted(
  service: Service,
  task: Task,
  outcome: TaskResult["outcome"],
): Service {
  const runs = (service.runs ?? []).map((run) => {
    if (run.number !== task.run || run.state !== "active") return run;
    const { succeededSlots = [], failed = 0 } = run.attempts ?? {};
    const attempts =
      outcome === "failed"
        ? { succeededSlots, failed: failed + 1 }
        : { succeededSlots: [...new Set([...succeededSlots, task.slot])], failed };
    return { ...run, attempts };
  });
  return { ...service, runs };
}

/** Counts the interrupted tasks as failed if their jobs must not repeat them. */
export function countInterruptions(
  state: ClusterState,
  tasks: readonly Task[],
): ClusterState["services"] {
  const services = editMap(state.services);
  for (const task of tasks) {
    const service = services.get(task.service);
    const isUnfinished = task.desired === "running" && task.result === undefined;
    if (service && isUnfinished && runsAtMostOnce(service.spec, { state }))
      services.set(task.service, withAttemptCounted(service, task, "failed"));
  }
  return services.finish();
}

/** Resuming a batch job restarts the deadline of its active runs. */
export function runsAfterChange(
  { spec: before, runs }: Service,
  spec: Service["spec"],
  nowMs: number,
): Pick<Service, "runs"> {
  if (!runs || !before.batch?.isSuspended || spec.batch?.isSuspended) return {};
  return {
    runs: runs.map((run) => (run.state === "active" ? { ...run, startedAtMs: nowMs } : run)),
  };
}

/** Suspends or resumes a schedule. Runs missed while it was suspended are not made up. */
export function suspendSchedule(
  state: ClusterState,
  { service: key, isSuspended, nowMs }: CommandOf<"suspend_schedule">,
): ApplyResult {
  const service = state.services.get(key);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${key} not found. See: skein ls`);
  const { schedule } = service.spec;
  if (schedule === undefined) {
    return rejected(
      state,
      "invalid",
      service.spec.owner
        ? `${key} is a ${service.spec.owner.kind}, which has no schedule. Name a CronJob.`
        : `Service ${key} has no schedule (x-schedule). Add one to its Compose file, or name a scheduled job.`,
    );
  }
  if (schedule.isSuspended === isSuspended) return accepted(state);
  const spec = { ...service.spec, schedule: { ...schedule, isSuspended } };
  const next: Service = {
    ...service,
    spec,
    version: state.index,
    updatedAtMs: nowMs,
    dueAfterMs: clampToLastRun(service, nowMs),
  };
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/**
 * Whether the completion count of a finished job changed. That needs a new run, and so a new
 * revision. An active run just adopts the new count.
 */
export function needsNewRun({ spec: before, runs = [] }: Service, spec: Service["spec"]): boolean {
  if (before.mode.kind !== "replicated-job" || spec.mode.kind !== "replicated-job") return false;
  const hasEnded = runs.length > 0 && runs.every(({ state }) => state !== "active");
  const isSame = before.mode.completions === spec.mode.completions;
  return hasEnded && !isSame && spec.schedule === undefined && spec.batch === undefined;
}

/** Computes `dueAfterMs` after a spec change. */
export function dueAfterChange(
  before: Service | undefined,
  spec: Service["spec"],
  nowMs: number,
): Pick<Service, "dueAfterMs"> {
  const { schedule } = spec;
  if (schedule === undefined) return {};
  const known = before?.spec.schedule;
  const isSame =
    known?.cron === schedule.cron &&
    known.timezone === schedule.timezone &&
    sameValue(known.more, schedule.more) &&
    known.isSuspended === schedule.isSuspended;
  const fromNowMs = clampToLastRun(before, nowMs);
  return { dueAfterMs: isSame ? (before?.dueAfterMs ?? fromNowMs) : fromNowMs };
}

/** The proposer's clock may be behind, and a due time that has run must not become due again. */
function clampToLastRun(service: Service | undefined, nowMs: number): number {
  return Math.max(nowMs, ...(service?.runs ?? []).map(({ dueAtMs = 0 }) => dueAtMs));
}

/**
 * The time up to which a schedule's due times have been handled. A mark that was set by a clock far
 * ahead is disregarded, or the schedule would stop until that date.
 */
export function handledUntilMs(service: Service, nowMs: number): number {
  const { updatedAtMs, dueAfterMs = updatedAtMs, runs = [] } = service;
  // A due time that has run early does not run again when its time comes.
  const ran = runs.flatMap(({ dueAtMs }) => dueAtMs ?? []).filter((atMs) => atMs <= nowMs);
  if (!isFarAhead(dueAfterMs, nowMs)) return Math.max(dueAfterMs, ...ran);
  return Math.max(isFarAhead(updatedAtMs, nowMs) ? nowMs - maxClockSkewMs : updatedAtMs, ...ran);
}

/**
 * Applies run changes to a service. Returns undefined if a run was already started, by another
 * leader or for the same due time.
 */
function applyServiceRunChanges(
  service: Service,
  changes: readonly RunChange[],
): Service | undefined {
  let runs = service.runs ?? [];
  let dueAfterMs = service.dueAfterMs;
  const keepsUntilDeleted = service.spec.batch !== undefined;
  for (const change of changes) {
    const next = applyRunChange(runs, change, { keepsUntilDeleted });
    if (next === undefined) return undefined;
    runs = next;
    if (change.kind !== "start" || change.run.dueAtMs === undefined) continue;
    const { dueAtMs, startedAtMs } = change.run;
    if (dueAfterMs !== undefined && dueAtMs <= dueAfterMs && !isFarAhead(dueAfterMs, startedAtMs))
      return undefined;
    dueAfterMs = dueAtMs;
  }
  return { ...service, runs, ...(dueAfterMs === undefined ? {} : { dueAfterMs }) };
}

/** Applies all run changes of a plan to `services`. Returns false if one is stale. */
export function applyRunChanges(
  services: MapDraft<ServiceKey, Service>,
  changes: readonly { readonly service: ServiceKey; readonly change: RunChange }[],
): boolean {
  for (const [key, group] of Map.groupBy(changes, ({ service }) => service)) {
    const service = services.get(key);
    if (service === undefined) continue;
    const next = applyServiceRunChanges(
      service,
      group.map(({ change }) => change),
    );
    if (next === undefined) return false;
    services.set(key, next);
  }
  return true;
}
