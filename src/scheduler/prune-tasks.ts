// Deletes stopped tasks from the state once later plans no longer need them.

import type { ServiceKey } from "../lib/index.ts";
import { isJobMode } from "../model/spec/index.ts";
import { claimsOfTask } from "../model/state/claims/claim-mounts.ts";
import {
  activeRolloutSpec,
  desiredReplicas,
  type Service,
  type Task,
} from "../model/state/index.ts";
import { awaitsHandover, wasEvictedOrDeleted } from "../model/state/replication/evacuation.ts";
import { hasLeftVolumes, wasStoppedAsFailed } from "../model/state/stored-reasons.ts";
import { writesData } from "../model/state/volumes/storage-mounts.ts";
import { maxRetainedFailures, recentFailures } from "./failures.ts";
import { awaitClaimLeases } from "./fencing.ts";
import type { PlanDraft } from "./plan-draft.ts";
import { wasStoppedForUpdate } from "./rollout/rollout.ts";
import { findAbandonedAttempt } from "./rollout/scale-down.ts";
import { findLastVolumeHolder } from "./rollout/update-order.ts";
import { decidesNextRevision, isInSlot, slotOf } from "./rollout/working-revision.ts";
import { isUpToDate } from "./scheduler-view.ts";
import { wasDisrupted, wasPreempted, wasStoppedFirst, wasStoppedForLock } from "./stop-reasons.ts";

/**
 * Maximum retention of a failed task, for backoff and for display. It counts from the creation, and
 * must span two tasks of a crash loop, which last up to seven minutes each.
 */
const failureRetentionMs = 1_200_000;

/** A slot's failure history is cleared after it has been ready for this long. */
const resetAfterMs = 60_000;

/**
 * Deletes stopped tasks whose containers are gone. It keeps what later plans need, such as each
 * slot's recent failures and one outdated task that marks a rollout as unfinished. Nothing is kept
 * for a service without replicas.
 */
export function pruneStoppedTasks(
  draft: PlanDraft,
  key: ServiceKey,
  known: Service | undefined,
): void {
  const service = known === undefined || hasNoReplicas(known) ? undefined : known;
  awaitClaimLeases(draft, key);
  const ended = draft
    .tasksOf(key)
    .filter((task) => task.desired === "stopped" && draft.view.hasEnded(task));
  // A job has no rollout: each run has its own revision. That of pods records its progress.
  const hasRollout =
    service !== undefined && !isJobMode(service.spec.mode) && !service.spec.update.pods;
  const marker = !hasRollout ? undefined : findRolloutMarker(draft, key, service, ended);
  const kept = new Set(
    ended.filter((task) => task === marker || (service && isNeeded(draft, service, task))),
  );
  const lastWriters = service === undefined ? [] : listLastWriters(draft, service, [...kept]);
  for (const task of ended) {
    if (draft.isFull) return;
    const isKept = kept.has(task) || lastWriters.includes(task);
    if (!isKept || holdsDeletedClaim(draft, task)) draft.forget(task);
  }
}

/**
 * The newest task of each slot in which an outdated one is kept, if it has written data. Without it
 * the outdated one would pass for the slot's last, and its revision would start on the newer data.
 */
function listLastWriters(draft: PlanDraft, service: Service, kept: readonly Task[]): Task[] {
  const writers: Task[] = [];
  for (const old of kept.filter(({ revision }) => !isUpToDate(service, revision))) {
    const slot = slotOf(service, old);
    const last = draft
      .tasksOf(old.service)
      .filter((task) => !task.held && isInSlot(task, slot))
      .toSorted((a, b) => (a.createdAtIndex ?? Infinity) - (b.createdAtIndex ?? Infinity))
      .at(-1);
    if (last !== undefined && writesData(draft.view.state, last)) writers.push(last);
  }
  return writers;
}

/** The state machine cannot see that a task has ended, so it keeps the claim until the task is gone. */
function holdsDeletedClaim({ view }: PlanDraft, task: Task): boolean {
  if (task.result || claimsOfTask(view.stateFor(task.service), task).length === 0) return false;
  return claimsOfTask(view.state, task).some(({ claim }) => claim?.deletedAtMs !== undefined);
}

function isNeeded(draft: PlanDraft, service: Service, task: Task): boolean {
  // A pod of an earlier workload of this name says nothing about this one, but holds its claims.
  if (task.pod !== undefined) return false;
  return (
    isRecentFailure(draft, service, task) ||
    explainsEmptySlot(draft, service, task) ||
    keepsSlot(draft, service, task) ||
    awaitsRestore(draft, service, task) ||
    (wasEvictedOrDeleted(task) && awaitsHandover(draft.view.state, task)) ||
    findAbandonedAttempt(draft, service) === task ||
    locatesAnonymousVolumes(draft, service, task)
  );
}

/** During a rollout, a slot's last task determines the revision of its next one. */
function awaitsRestore(draft: PlanDraft, service: Service, task: Task): boolean {
  if (service.spec.mode.kind !== "replicated") return false;
  const filled = new Set(draft.runningTasks(task.service).map(({ slot }) => slot));
  const isMissed = filled.has(task.slot)
    ? wasDisrupted(task)
    : filled.size < desiredReplicas(service);
  return isMissed && decidesNextRevision(draft, service, task);
}

/**
 * Keeps the slot number across a volume lock. After a scale-down any slots may remain, and each has
 * its own volumes.
 */
function keepsSlot(draft: PlanDraft, service: Service, task: Task): boolean {
  if (service.spec.mode.kind !== "replicated" || !wasStoppedForLock(task)) return false;
  const running = draft.runningTasks(task.service);
  return (
    running.length < desiredReplicas(service) && !running.some(({ slot }) => slot === task.slot)
  );
}

/** Until the slot's next task is ready, only this task records where its anonymous volumes are. */
function locatesAnonymousVolumes(draft: PlanDraft, service: Service, task: Task): boolean {
  if (service.spec.mode.kind !== "replicated" || !hasLeftVolumes(task)) return false;
  if (findLastVolumeHolder(draft, task) !== task) return false;
  const running = draft.runningTasks(task.service);
  const next = running.filter(({ slot }) => slot === task.slot);
  if (next.length === 0) return running.length < desiredReplicas(service);
  return !next.some((each) => draft.view.isReady(each));
}

function hasNoReplicas(service: Service): boolean {
  const { isStopped, mode } = service.spec;
  return isStopped === true || (mode.kind === "replicated" && desiredReplicas(service) === 0);
}

function findRolloutMarker(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
  ended: readonly Task[],
): Task | undefined {
  const outdated = ended.filter((task) => !isUpToDate(service, task.revision));
  if (outdated.length === 0 || service.rollout === "paused") return undefined;
  if (isStable(draft, key, service)) return undefined;
  return outdated.toSorted((a, b) => (b.stoppedAtIndex ?? 0) - (a.stoppedAtIndex ?? 0))[0];
}

/** Whether all tasks have been serving for the rollout's monitor period. */
function isStable(draft: PlanDraft, key: ServiceKey, service: Service): boolean {
  const running = draft.runningTasks(key);
  const { monitorMs } = activeRolloutSpec(service);
  let areAllStable = running.length > 0;
  for (const task of running) {
    const sinceMs = draft.view.readySinceMs(task);
    if (sinceMs !== undefined) draft.wakeAt(sinceMs + monitorMs);
    if (!draft.view.hasBeenReadyFor(task, monitorMs)) areAllStable = false;
  }
  return areAllStable;
}

/**
 * Keeps a preempted task until its slot is refilled, to explain the gap. Likewise for a slot
 * emptied by an update, which counts against its parallelism.
 */
function explainsEmptySlot(draft: PlanDraft, service: Service, task: Task): boolean {
  const { mode } = service.spec;
  if (isJobMode(mode)) return false;
  const isForUpdate = wasStoppedForUpdate(draft, service, task);
  if (!isForUpdate && (!wasPreempted(task) || task.revision !== service.revision)) return false;
  const isSameSlot = (other: Task) =>
    mode.kind === "global" ? other.nodeId === task.nodeId : other.slot === task.slot;
  const running = draft.runningTasks(task.service);
  if (running.some(isSameSlot)) return false;
  const hasSameCause = isForUpdate ? wasStoppedFirst : wasPreempted;
  const newest = draft.stoppedTasks(task.service).filter(isSameSlot).filter(hasSameCause).at(-1);
  if (newest !== task) return false;
  return !isForUpdate || mode.kind !== "replicated" || running.length < desiredReplicas(service);
}

function isRecentFailure(draft: PlanDraft, service: Service, task: Task): boolean {
  const { view } = draft;
  if (!wasStoppedAsFailed(task) || task.revision !== service.revision) return false;
  if (view.hasPassed(task.createdAtMs + failureRetentionMs + 1)) return false;
  const isGlobal = service.spec.mode.kind === "global";
  const slot = { ...task, only: isGlobal ? task.nodeId : undefined };
  const isClean = draft
    .runningTasks(task.service)
    .filter((other) => (isGlobal ? other.nodeId === task.nodeId : other.slot === task.slot))
    .filter((other) => isUpToDate(service, other.revision))
    .some((other) => view.hasBeenReadyFor(other, resetAfterMs));
  if (isClean) return false;
  const last = recentFailures(draft, slot, service.revision).slice(-maxRetainedFailures);
  return last.includes(task);
}
