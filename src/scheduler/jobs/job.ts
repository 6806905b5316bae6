// Plans jobs: starts attempts, retries failures with backoff, and ends runs.

import { backoffMs, type NodeId, type ServiceKey } from "../../lib/index.ts";
import { durationLiteral } from "../../lib/units.ts";
import { uncodedFailure } from "../../model/reasons/failure.ts";
import type { ServiceSpec, TaskTemplate } from "../../model/spec/index.ts";
import { preparesCopies } from "../../model/spec/one-off.ts";
import type { BatchSpec } from "../../model/spec/pods/batch-spec.ts";
import { atRevision } from "../../model/state/at-revision.ts";
import {
  countResults,
  findUnmetConstraint,
  isFinal,
  type JobRun,
  type Service,
  type Task,
} from "../../model/state/index.ts";
import { isRepeatableJob, runsAtMostOnce } from "../../model/state/migrations.ts";
import { isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import { recordRunFailure, resultFailureOf } from "../../model/state/stored-reasons.ts";
import { explainBackoff, explainUnplaceable, explainWaitingForStop } from "../explain/pending.ts";
import { failuresByNode, rescheduleFailedStart } from "../failures.ts";
import { placeTask } from "../placement/placement.ts";
import type { PlacementRequest } from "../placement/placement-request.ts";
import { preempt } from "../placement/preemption.ts";
import {
  isAt,
  listCopiesInTurn,
  listLeftOutCopies,
  listPreparations,
} from "../placement/prepared-copies.ts";
import { countByNode, type PlanDraft } from "../plan-draft.ts";
import { mustLeaveNode } from "../slots.ts";
import { replacesLostReason, wasNotStarted } from "../stop-reasons.ts";
import { deleteExpiredRuns, findExceededLimit, findMissedDeadline, type RunEnd } from "./batch.ts";
import { awaitsDependency, startDueRuns, startRunForCopies } from "./job-schedule.ts";

type JobMode = Extract<ServiceSpec["mode"], { readonly kind: "replicated-job" | "global-job" }>;

/** One completion that a run needs: a slot, or a node for a global job. */
type JobSlot = {
  readonly slot: number;
  readonly only: NodeId | undefined;
  readonly nodeName?: string;
};

/** A slot without an active attempt. */
type OpenSlot = {
  readonly jobSlot: JobSlot;
  readonly failures: readonly Task[];
  /** A task on a lost node, which may still be running. */
  readonly lost: Task | undefined;
};

/** Number of finished runs whose tasks and logs are kept. */
export const keptRuns = 5;
/** How long a `removedAtEnd` job is kept after it finishes. */
const keptAfterEndMs = 10_000;
const retryDelays = { initialMs: 1_000, maxMs: 60_000 };
/** Manifests choose their backoff limits for the delays of Kubernetes. */
const podRetryDelays = { initialMs: 10_000, maxMs: 360_000 };

/**
 * Advances a job: records results, starts due runs, retries failures, and ends a run when all its
 * slots have succeeded or one is out of retries.
 */
export function planJob(draft: PlanDraft, key: ServiceKey, service: Service, mode: JobMode): void {
  const { batch, schedule, removedAtEnd } = service.spec;
  recordResults(draft, key);
  if (draft.isFullOfFailures) return;
  // A run's counts include these results and interruptions only once they are committed.
  if (draft.changedServices.has(key) && (batch || runsAtMostOnce(service.spec, draft.view))) return;
  const runs = startDueRuns(draft, key, service);
  for (const run of runs) {
    if (draft.isFull) return;
    if (run.state !== "active" || awaitsDependency(draft, key, service, run)) continue;
    const input = { key, service, mode, run };
    if (endOverdueHook(draft, input) || endOverdueRun(draft, input)) continue;
    if (batch) advanceBatchRun(draft, input, batch);
    else if (runsAtMostOnce(service.spec, draft.view)) advanceMigration(draft, input);
    else advanceRun(draft, input);
  }
  if (preparesCopies(service.spec)) prepareLeftOutCopies(draft, { key, service, mode }, runs);
  dropOldRuns(draft, key, runs, batch ? Infinity : keptRuns);
  const ttlMs = removedAtEnd ? keptAfterEndMs : batch?.ttlMs;
  if (batch && schedule) deleteExpiredRuns(draft, key, batch, runs);
  else if (ttlMs !== undefined) removeEnded(draft, key, runs, ttlMs);
}

/** Runs a step again when a copy of the storage that it has left out can take a task. */
function prepareLeftOutCopies(
  draft: PlanDraft,
  job: Omit<RunInput, "run">,
  runs: readonly JobRun[],
): void {
  const run = runs.at(-1);
  if (run?.state !== "succeeded" || run.revision !== job.service.revision || run.isOutdated) return;
  const input = { ...job, run };
  const leftOut = listLeftOutCopies(draft.view, job.service, listSlots(draft, input));
  if (leftOut.some((copy) => canStart(draft, input, copy)))
    startRunForCopies(draft, job.key, job.service);
}

/**
 * The copies that a run has begun, and then the next one. The step may also migrate a database, so
 * only one task runs at a time. A copy that cannot take a task now is left to a later run.
 */
function selectCopies(draft: PlanDraft, input: RunInput): readonly JobSlot[] {
  const { key, service, mode, run } = input;
  const tasks = draft.runningTasks(key).filter((task) => task.run === run.number);
  const isGlobal = mode.kind === "global-job";
  const begun = tasks.map(({ slot, nodeId }) => ({ slot, only: isGlobal ? nodeId : undefined }));
  if (tasks.some(({ result }) => result?.outcome !== "succeeded")) return begun;

  const all = listSlots(draft, input).filter((copy) => !tasks.some((task) => isAt(task, copy)));
  const select = run.trigger === "node" ? listLeftOutCopies : listCopiesInTurn;
  const due = select(draft.view, service, all);
  const next = due.find((copy) => canStart(draft, input, copy));
  if (next !== undefined) return [...begun, next];
  // A deploy needs the step to succeed at least once, so it waits, and says for what.
  return begun.length > 0 || run.trigger === "node" ? begun : due.slice(0, 1);
}

function canStart(draft: PlanDraft, input: RunInput, where: JobSlot): boolean {
  const { service, run } = input;
  const template = service.templates.get(run.revision) ?? service.spec.template;
  const request = buildAttemptRequest(draft, input, template, { where, failures: [] });
  return placeTask(draft.view, draft.usages, request).kind === "placed";
}

/** Watches merge changes, so a job that is removed at once would never be seen to end. */
const minTtlMs = 5_000;

/** Removes a finished job after a delay, so that clients can still read its result. */
function removeEnded(
  draft: PlanDraft,
  key: ServiceKey,
  runs: readonly JobRun[],
  ttlMs: number,
): void {
  const last = runs.at(-1);
  if (last === undefined || runs.some(({ state }) => state === "active")) return;
  const endedAtMs = last.endedAtMs ?? last.startedAtMs;
  const removeAtMs = draft.view.expiryOf(endedAtMs, Math.max(ttlMs, minTtlMs));
  if (!draft.view.hasPassed(removeAtMs)) draft.wakeAt(removeAtMs);
  else draft.remove(key);
}

/** Commits the results that nodes report, and stops tasks on draining nodes. */
function recordResults(draft: PlanDraft, key: ServiceKey): void {
  for (const task of draft.runningTasks(key)) {
    if (draft.isFullOfFailures) return;
    if (task.run === undefined) draft.stop(task, { code: "became_job" });
    else if (task.result === undefined) recordResult(draft, task);
  }
}

function recordResult(draft: PlanDraft, task: Task): void {
  const { view } = draft;
  const status = view.status(task);
  const node = view.node(task.nodeId);
  const spec = view.service(task.service)?.spec;
  // A drain waits for a task that cannot run again elsewhere.
  const isRepeatable = !spec || isRepeatableJob(spec, view);
  if (rescheduleFailedStart(draft, task)) return;
  if (status !== undefined && isFinal(status)) {
    draft.finish(task, status);
  } else if (node === undefined) {
    draft.forget(task);
  } else if (!isRepeatable && view.isLost(task)) {
    draft.stop(task, { code: "abandoned" });
  } else if (isRepeatable && mustLeaveNode(view, task) && !view.isLost(task)) {
    draft.stop(task, { code: "node_draining" });
  } else {
    const lostAtMs = view.lostAtMs(task);
    if (lostAtMs !== undefined) draft.wakeAt(lostAtMs);
  }
}

type RunInput = {
  readonly key: ServiceKey;
  readonly service: Service;
  readonly mode: JobMode;
  readonly run: JobRun;
};

function advanceBatchRun(draft: PlanDraft, input: RunInput, batch: BatchSpec): void {
  const { key, service, mode, run } = input;
  const active = draft.activeTasks(key).filter((task) => task.run === run.number);
  const succeeded = new Set(run.attempts?.succeededSlots);
  const isQueueEmpty = batch.isWorkQueue === true && succeeded.size > 0;
  const isDone = isQueueEmpty
    ? active.every((task) => draft.view.isLost(task))
    : listSlots(draft, input).every(({ slot }) => succeeded.has(slot));
  const exceeded = findExceededLimit(draft, key, batch, run);
  if (isDone) endRun(draft, input, "succeeded");
  else if (exceeded) endRun(draft, input, "failed", exceeded);
  else if (batch.isSuspended)
    for (const task of active) draft.stop(task, { code: "job_suspended" });
  else if (!isQueueEmpty) {
    // The only run of an unscheduled job follows the edits to it.
    const revision = service.spec.schedule ? run.revision : service.revision;
    advanceRun(draft, {
      key,
      service: atRevision(service, revision),
      mode: { ...mode, retries: Infinity },
      run: { ...run, revision },
    });
  }
}

/** A run whose last task has just ended is judged by its results. */
function endOverdueRun(draft: PlanDraft, input: RunInput): boolean {
  const { key, service, run } = input;
  const missed = findMissedDeadline(draft, run, service.spec.runDeadlineMs);
  if (missed === undefined) return false;
  const own = draft.runningTasks(key).filter((task) => task.run === run.number);
  const succeeded = own.filter(({ result }) => result?.outcome === "succeeded");
  if (succeeded.length >= Math.max(1, listSlots(draft, input).length)) return false;
  endRun(draft, input, "failed", missed);
  return true;
}

/** Fails the run of a hook that exceeds its timeout. Placing it and pulling its image do not count. */
function endOverdueHook(draft: PlanDraft, input: RunInput): boolean {
  const { key, service, run } = input;
  const timeoutMs = service.spec.hook?.timeoutMs;
  if (timeoutMs === undefined) return false;
  const task = draft.activeTasks(key).find((each) => each.run === run.number);
  const status = task && draft.view.status(task);
  if (status?.phase !== "running") return false;
  // The clock of the task's node may be behind.
  const deadlineMs = Math.max(status.sinceMs, run.startedAtMs) + timeoutMs;
  if (!draft.view.hasPassed(deadlineMs)) {
    draft.wakeAt(deadlineMs);
    return false;
  }
  const message = `it exceeded its timeout of ${durationLiteral(timeoutMs)}`;
  endRun(draft, input, "failed", { cause: "deadline", message });
  return true;
}

/** Advances a run whose work must neither be repeated nor overlap with that of another run. */
function advanceMigration(draft: PlanDraft, input: RunInput): void {
  const { key, run } = input;
  if ((run.attempts?.failed ?? 0) > 0) {
    const message =
      "its task was stopped or lost with its node, and may have done part of its work";
    endRun(draft, input, "failed", { message });
    return;
  }
  const { view } = draft;
  const predecessor = draft
    .tasksOf(key)
    // A recreated service reuses the run numbers of the removed one, whose tasks have `held`.
    .filter((task) => task.run !== run.number || task.held !== undefined)
    .find((task) => view.isAlive(task.nodeId) && view.mayStillRun(task));
  if (predecessor === undefined) advanceRun(draft, input);
  else
    draft.explain(explainWaitingForStop({ service: key, slot: 1 }, view.nodeNameOf(predecessor)));
}

function advanceRun(draft: PlanDraft, input: RunInput): void {
  const { key, service, mode, run } = input;
  const template = service.templates.get(run.revision);
  if (template === undefined) {
    endRun(draft, input, "failed", { message: `Revision ${run.revision} is not known any more.` });
    return;
  }
  // Ignore stopped tasks: a recreated service reuses the run numbers of its predecessor.
  const tasks = Map.groupBy(
    draft.runningTasks(key).filter((task) => task.run === run.number),
    (task) => (mode.kind === "global-job" ? task.nodeId : task.slot),
  );
  const slots = preparesCopies(service.spec) ? selectCopies(draft, input) : listSlots(draft, input);
  const open: OpenSlot[] = [];
  const succeeded = new Set(run.attempts?.succeededSlots);
  let busy = 0;
  for (const jobSlot of slots) {
    const attempts = tasks.get(jobSlot.only ?? jobSlot.slot) ?? [];
    const done = attempts.find(({ result }) => result?.outcome === "succeeded");
    const { working, lost } = stopDuplicates(draft, attempts, done);
    if (done !== undefined) continue;
    // The pod that completed it may have been deleted.
    if (succeeded.has(jobSlot.slot)) continue;
    const failures = attempts.filter(({ result }) => result?.outcome === "failed");
    if (working !== undefined || failures.some((task) => isTerminating(draft, task))) busy += 1;
    else if (failures.length > mode.retries) {
      endRun(draft, input, "failed", describeRunFailure(jobSlot, failures));
      return;
    } else open.push({ jobSlot, failures, lost });
  }
  if (open.length === 0 && busy === 0 && (slots.length > 0 || run.trigger === "node")) {
    endRun(draft, input, "succeeded");
    return;
  }
  const limit = mode.kind === "global-job" ? slots.length : mode.parallelism;
  let started = 0;
  for (const jobSlot of open) {
    if (busy + started >= limit || draft.isFull) return;
    // In a batch job a waiting slot counts too, or fresh slots would bypass the backoff.
    if (startAttempt(draft, input, template, jobSlot) || service.spec.batch) started += 1;
  }
}

/**
 * Stops all attempts of a slot except the longest-running one, or all of them once it is `done`. An
 * attempt on a lost node may have completed unobserved or may return, so it is stopped only when
 * another has completed.
 */
function stopDuplicates(
  draft: PlanDraft,
  attempts: readonly Task[],
  done: Task | undefined,
): { readonly working: Task | undefined; readonly lost: Task | undefined } {
  const active = attempts
    .filter(isActive)
    .toSorted(
      (a, b) =>
        runningSinceMs(draft, a) - runningSinceMs(draft, b) || a.createdAtMs - b.createdAtMs,
    );
  const working = active.find((task) => !draft.view.isLost(task));
  const lost = active.find((task) => draft.view.isLost(task));
  for (const task of active) {
    if (done !== undefined) {
      draft.stop(task, { code: "slot_completed", node: draft.view.nodeNameOf(done) });
    } else if (task !== working && task !== lost) {
      draft.stop(task, { code: "duplicate" });
    }
  }
  return { working, lost };
}

function listSlots(draft: PlanDraft, { key, service, mode, run }: RunInput): readonly JobSlot[] {
  if (mode.kind === "replicated-job") {
    const length = service.spec.batch?.isWorkQueue ? mode.parallelism : mode.completions;
    return Array.from({ length }, (_, i) => ({ slot: i + 1, only: undefined }));
  }
  // A briefly unreachable node may still be running its task. A lost node is skipped.
  const working = new Set(
    draft.activeTasks(key).flatMap((task) => (task.run === run.number ? task.nodeId : [])),
  );
  return draft.view.nodesInOrder
    .filter(
      ({ node, lostAtMs = Infinity }) => isShuttingDown(node) || !draft.view.hasPassed(lostAtMs),
    )
    .filter(({ node, status }) => status === "alive" || working.has(node.id))
    .filter(({ node }) => node.eligibility === "active")
    .filter((node) => findUnmetConstraint(service.spec, node) === undefined)
    .map(({ node }) => ({ slot: 1, only: node.id, nodeName: node.name }));
}

function startAttempt(
  draft: PlanDraft,
  input: RunInput,
  template: TaskTemplate,
  { jobSlot: where, failures, lost }: OpenSlot,
): boolean {
  const { key, run } = input;
  const { now } = draft.view;
  const replica = { service: key, ...where };
  const last = failures.at(-1);
  if (last !== undefined) {
    const retryAtMs = retryAt(template, failures, now);
    if (retryAtMs > now) {
      draft.explain(explainBackoff(replica, { failures: failures.length, retryAtMs, now }));
      draft.wakeAt(retryAtMs);
      return false;
    }
  }
  const request = buildAttemptRequest(draft, input, template, { where, failures });
  const placement = placeTask(draft.view, draft.usages, request);
  if (placement.kind === "unplaceable") {
    if (preempt(draft, request, placement.refusals)) return true;
    draft.explain(explainUnplaceable(replica, placement.refusals));
    return false;
  }
  const { nodeId, why } = placement;
  const { number, revision } = run;
  const reason = describeAttempt(draft, number, { failures, lost });
  const replacement = lost === undefined ? {} : { replaces: lost.id };
  draft.create(
    {
      service: key,
      slot: where.slot,
      revision,
      nodeId,
      reason,
      placement: why,
      run: number,
      ...replacement,
    },
    template,
  );
  return true;
}

function buildAttemptRequest(
  draft: PlanDraft,
  { key, service, run }: RunInput,
  template: TaskTemplate,
  { where, failures }: { readonly where: JobSlot; readonly failures: readonly Task[] },
): PlacementRequest {
  // The replicas follow the copies that a step has created, so those have to spread as they do.
  const siblings = preparesCopies(service.spec)
    ? listPreparations(draft.view, service).filter((task) => !isAt(task, where))
    : draft.activeTasks(key);
  return {
    service,
    template,
    ...where,
    siblings: countByNode(siblings),
    failures: failuresByNode([...failures, ...failedStarts(draft, key, run)]),
    leaving: new Set(),
  };
}

/** Failed starts that were rescheduled. They do not count as attempts. */
function failedStarts(draft: PlanDraft, key: ServiceKey, run: JobRun): readonly Task[] {
  return draft.stoppedTasks(key).filter((task) => task.run === run.number && wasNotStarted(task));
}

function describeAttempt(
  { view }: PlanDraft,
  run: number,
  { failures, lost }: Pick<OpenSlot, "failures" | "lost">,
): string {
  if (lost !== undefined) return replacesLostReason(view, lost);
  const last = failures.at(-1);
  return last === undefined
    ? `Run ${run} of the job.`
    : `Retry in run ${run}: attempt ${failures.length} failed on ${view.nodeNameOf(last)}.`;
}

/** The delay doubles with each failure, and is no shorter than the restart policy's delay. */
function retryAt(template: TaskTemplate, failures: readonly Task[], now: number): number {
  const delayMs = backoffMs(failures.length - 1, template.sandbox ? podRetryDelays : retryDelays);
  // A node whose clock is ahead must not extend the backoff.
  const failedAtMs = Math.min(now, Math.max(...failures.map(({ result }) => result?.atMs ?? 0)));
  return failedAtMs + Math.max(delayMs, template.restart.delayMs);
}

function endRun(
  draft: PlanDraft,
  { key, run }: RunInput,
  state: "succeeded" | "failed",
  { message, cause, failure }: RunEnd = { message: "" },
): void {
  const { number } = run;
  const counts = countResults(run, draft.runningTasks(key));
  draft.changeRun(key, {
    kind: "end",
    number,
    state,
    atMs: draft.view.now,
    message,
    counts,
    ...(cause && { cause }),
    ...(state === "failed" && recordRunFailure(failure)),
  });
  for (const task of draft.activeTasks(key)) {
    if (task.run === run.number) draft.stop(task, { code: `run_${state}`, run: number });
  }
}

function describeRunFailure({ slot, only }: JobSlot, failures: readonly Task[]): RunEnd {
  const last = failures.at(-1)?.result;
  const detail = last?.message || `exit code ${last?.exitCode ?? "unknown"}`;
  const task = only === undefined ? `task ${slot}` : "the task of one node";
  const times = failures.length === 1 ? "once" : `${failures.length} times`;
  const lastFailure = last && resultFailureOf(last);
  return {
    message: `${task} failed ${times}: ${detail}`,
    failure: lastFailure ?? uncodedFailure(detail),
  };
}

/** Stops active tasks of finished runs, and discards the tasks and logs of old runs. */
function dropOldRuns(
  draft: PlanDraft,
  key: ServiceKey,
  runs: readonly JobRun[],
  limit: number,
): void {
  const deleted = new Set(runs.flatMap(({ isDeleted, number }) => (isDeleted ? number : [])));
  const withTasks = runs.filter(({ state }) => state !== "active" && state !== "skipped");
  const kept = new Set(withTasks.slice(-limit).map(({ number }) => number));
  const active = new Set(runs.flatMap(({ state, number }) => (state === "active" ? number : [])));
  const job = draft.view.service(key);
  const preparations = new Set(job && listPreparations(draft.view, job).map(({ id }) => id));
  for (const task of draft.runningTasks(key)) {
    if (draft.isFull) return;
    if (preparations.has(task.id)) continue;
    if (task.run === undefined || active.has(task.run)) continue;
    if (deleted.has(task.run)) draft.stop(task, { code: "run_deleted" });
    else if (isActive(task)) draft.stop(task, { code: "run_over", run: task.run });
    else if (!kept.has(task.run)) draft.stop(task, { code: "run_expired", keptRuns });
  }
}

/** When the task last started running. After an engine interruption it has started over. */
function runningSinceMs({ view }: PlanDraft, task: Task): number {
  const status = view.status(task);
  return status?.phase === "running" ? status.sinceMs : Number.MAX_SAFE_INTEGER;
}

/**
 * Whether a finished attempt still has a running container: an unhealthy one, or another in its
 * pod. The next attempt may write to the same volume.
 */
function isTerminating({ view }: PlanDraft, task: Task): boolean {
  return view.status(task)?.containerId !== undefined && view.isAlive(task.nodeId);
}

function isActive({ desired, result }: Task): boolean {
  return desired === "running" && result === undefined;
}
