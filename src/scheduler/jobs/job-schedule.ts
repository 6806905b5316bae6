import type { ServiceKey } from "../../lib/index.ts";
import { listDueTimes, missedAfterMs, nextScheduledMs } from "../../model/spec/schedule-times.ts";
import { handledUntilMs } from "../../model/state/fsm/apply-jobs.ts";
import { countResults, type JobRun, type Service } from "../../model/state/index.ts";
import { isMigration, isWithheld } from "../../model/state/migrations.ts";
import {
  describeEarlierMigration,
  findUnmetDependency,
  isCurrentRevision,
} from "../dependencies.ts";
import { explainDependency } from "../explain/pending.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { findAwaitedSave } from "../rollout/release-data.ts";
import { isUnderWay } from "./running-migration.ts";

/**
 * Starts the job runs that are due: one per due time, or one per revision of an unscheduled job.
 * The due time is part of a run's replicated identity, so a new leader never repeats a run,
 * whatever its clock says. Returns the updated runs.
 */
export function startDueRuns(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
): readonly JobRun[] {
  const runs = service.runs ?? [];
  if (isWithheld(service)) {
    const message = "The job went back with its project.";
    const isAbandoned = (run: JobRun) =>
      run.revision !== service.revision && !isUnderWay(draft, key, service, run);
    return runs.map((run) => (isAbandoned(run) ? markReplaced(draft, key, run, message) : run));
  }
  const isNew = !runs.some((run) => isCurrentRevision(service, run));
  const unmet = isNew ? findUnmetDependency(draft, key, service) : undefined;
  if (unmet !== undefined) {
    draft.explain(explainDependency({ service: key, slot: 1 }, unmet));
    return runs;
  }
  if (isNew && awaitsSave(draft, key, service)) return runs;
  return service.spec.schedule === undefined
    ? startRevision(draft, key, service, runs)
    : startScheduled(draft, key, service, runs);
}

function awaitsSave(draft: PlanDraft, key: ServiceKey, job: Service): boolean {
  const wait = findAwaitedSave(draft, job, { service: key, slot: 1 }, "start");
  if (wait !== undefined) draft.explain(wait);
  return wait !== undefined;
}

/**
 * Whether a run has to wait for the restore point of its release or, if it repeats its revision for
 * a deploy, for the job's dependencies.
 */
export function awaitsDependency(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
  run: JobRun,
): boolean {
  if (run.revision === service.revision && awaitsSave(draft, key, service)) return true;
  const isAutomatic = run.trigger === "deploy" || run.trigger === "node";
  if (!isAutomatic || run.revision !== service.revision) return false;
  // An interrupted run has to end, whatever its dependencies do.
  if (run.attempts !== undefined) return false;
  const isEarlier = (each: JobRun) => each.revision === run.revision && each.number < run.number;
  if (!isWithheld(service) && !service.runs?.some(isEarlier)) return false;
  const unmet = findUnmetDependency(draft, key, service);
  if (unmet !== undefined) draft.explain(explainDependency({ service: key, slot: 1 }, unmet));
  return unmet !== undefined;
}

function startRevision(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
  runs: readonly JobRun[],
): readonly JobRun[] {
  const { revision, spec } = service;
  if (spec.batch && (runs.length > 0 || spec.batch.isSuspended)) return runs;
  if (runs.some((run) => run.revision === revision)) return runs;
  const running = runs.find((run) => isUnderWay(draft, key, service, run));
  if (running !== undefined && isMigration(spec, draft.view.state)) {
    const wait = describeEarlierMigration(service, running);
    draft.explain(explainDependency({ service: key, slot: 1 }, wait));
    return runs;
  }
  const message = `The job was changed (revision ${revision}).`;
  const ended = runs.map((run) => markReplaced(draft, key, run, message));
  return [...ended, startRun(draft, key, { ...nextRun(runs, service), trigger: "deploy" })];
}

function startScheduled(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
  runs: readonly JobRun[],
): readonly JobRun[] {
  const { schedule, batch } = service.spec;
  const { view } = draft;
  if (schedule === undefined || schedule.isSuspended) return runs;
  // Nothing changes before the next due time, unless a wrong clock left a time in the future.
  const isRegular = view.hasPassed(service.dueAfterMs ?? service.updatedAtMs);
  const now = isRegular ? view.untrackedNow : view.now;
  const afterMs = handledUntilMs(service, now);
  const next = nextScheduledMs(schedule, Math.max(now, afterMs));
  if (next !== Infinity) draft.wakeAt(next);
  const all = listDueTimes(schedule, { afterMs, untilMs: now });
  const [due] = all;
  if (due === undefined || now - due.dueMs > (batch?.startingDeadlineMs ?? Infinity)) return runs;
  const missed = due.count - 1;
  const run: JobRun = {
    ...nextRun(runs, service),
    trigger: "schedule",
    dueAtMs: due.dueMs,
    message: missed === 0 ? "" : `${missed} earlier due times were missed.`,
  };
  const skip = (message: string) => [
    ...runs,
    startRun(draft, key, { ...run, state: "skipped", endedAtMs: now, message }),
  ];
  const wanted = all.filter((each) => !isLeftOut(each, runs, now));
  if (wanted.length === 0) return skip("Its time was missed.");
  const active = runs.find(({ state }) => state === "active");
  if (active === undefined || schedule.overlap === "allow") {
    return [...runs, startRun(draft, key, run)];
  }
  if (schedule.overlap === "forbid") {
    // The due time stays open, so the run starts late.
    if (batch !== undefined || wanted.some(({ queuesRun }) => queuesRun)) return runs;
    return skip(`Run ${active.number} was still going on.`);
  }
  const message = `Run ${run.number} took its place.`;
  return [
    ...runs.map((each) => markReplaced(draft, key, each, message)),
    startRun(draft, key, run),
  ];
}

/** A run that has waited for the one before it was not missed. */
function isLeftOut(
  { dueMs, skipsMissed, queuesRun }: ReturnType<typeof listDueTimes>[number],
  runs: readonly JobRun[],
  now: number,
): boolean {
  const hasQueued = ({ startedAtMs, endedAtMs = Infinity }: JobRun) =>
    queuesRun && startedAtMs <= dueMs && endedAtMs >= dueMs;
  return skipsMissed === true && now - dueMs > missedAfterMs && !runs.some(hasQueued);
}

/** Starts a run of a step for the copies of the storage that its earlier runs have left out. */
export function startRunForCopies(draft: PlanDraft, key: ServiceKey, job: Service): void {
  startRun(draft, key, { ...nextRun(job.runs ?? [], job), trigger: "node" });
}

function nextRun(runs: readonly JobRun[], { revision }: Service): Omit<JobRun, "trigger"> {
  const number = Math.max(0, ...runs.map((run) => run.number)) + 1;
  return { number, revision, startedAtMs: 0, state: "active", message: "" };
}

function startRun(draft: PlanDraft, key: ServiceKey, run: JobRun): JobRun {
  const started = { ...run, startedAtMs: draft.view.now };
  draft.changeRun(key, { kind: "start", run: started });
  return started;
}

function markReplaced(draft: PlanDraft, key: ServiceKey, run: JobRun, message: string): JobRun {
  if (run.state !== "active") return run;
  const atMs = draft.view.now;
  const { number } = run;
  const counts = countResults(run, draft.runningTasks(key));
  draft.changeRun(key, { kind: "end", number, state: "replaced", atMs, message, counts });
  return { ...run, state: "replaced", endedAtMs: atMs, message };
}
