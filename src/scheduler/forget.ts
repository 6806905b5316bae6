// Deletes stopped tasks from the state once later plans no longer need them.

import type { ServiceKey } from "../lib/index.ts";
import { hasLeftVolumes, wasStoppedAsFailed } from "../model/reasons/legacy/state.ts";
import { isJobMode } from "../model/spec/index.ts";
import {
  activeRolloutSpec,
  desiredReplicas,
  type Service,
  type Task,
} from "../model/state/index.ts";
import type { Draft } from "./draft.ts";
import { isUpToDate } from "./facts.ts";
import { maxRememberedFailures, rememberedFailures } from "./failures.ts";
import { wasLockedOut, wasPreempted, wasStoppedFirst } from "./reasons.ts";
import { wasStoppedForUpdate } from "./rollout/rollout.ts";
import { lastWithVolumes } from "./rollout/stops-first.ts";

/** Maximum retention of a failed task, for backoff and for display. */
const rememberFailureMs = 600_000;

/** A slot's failure history is cleared after it has been ready for this long. */
const cleanAfterMs = 60_000;

/**
 * Deletes stopped tasks whose containers are gone. It keeps what later plans need, such as each
 * slot's recent failures and one outdated task that marks a rollout as unfinished. Nothing is kept
 * for a service without replicas.
 */
export function forgetEnded(draft: Draft, key: ServiceKey, known: Service | undefined): void {
  const service = known === undefined || wantsNothing(known) ? undefined : known;
  const ended = draft
    .tasksOf(key)
    .filter((task) => task.desired === "stopped" && draft.facts.hasEnded(task));
  // A job has no rollout: each run has its own revision.
  const hasRollout = service !== undefined && !isJobMode(service.spec.mode);
  const sign = !hasRollout ? undefined : rolloutSign(draft, key, service, ended);
  for (const task of ended) {
    if (draft.isFull) return;
    if (task === sign) continue;
    if (service !== undefined && isNeeded(draft, service, task)) continue;
    draft.forget(task);
  }
}

function isNeeded(draft: Draft, service: Service, task: Task): boolean {
  return (
    isRememberedFailure(draft, service, task) ||
    isMissed(draft, service, task) ||
    keepsSlot(draft, service, task) ||
    showsWhereVolumesLie(draft, service, task)
  );
}

/**
 * Keeps the slot number across a volume lock. After a scale-down any slots may remain, and each has
 * its own volumes.
 */
function keepsSlot(draft: Draft, service: Service, task: Task): boolean {
  if (service.spec.mode.kind !== "replicated" || !wasLockedOut(task)) return false;
  const running = draft.runningOf(task.service);
  return (
    running.length < desiredReplicas(service) && !running.some(({ slot }) => slot === task.slot)
  );
}

/** Until the slot's next task is ready, only this task records where its anonymous volumes are. */
function showsWhereVolumesLie(draft: Draft, service: Service, task: Task): boolean {
  if (service.spec.mode.kind !== "replicated" || !hasLeftVolumes(task)) return false;
  if (lastWithVolumes(draft, task) !== task) return false;
  const running = draft.runningOf(task.service);
  const next = running.filter(({ slot }) => slot === task.slot);
  if (next.length === 0) return running.length < desiredReplicas(service);
  return !next.some((each) => draft.facts.isSettled(each));
}

function wantsNothing(service: Service): boolean {
  const { isStopped, mode } = service.spec;
  return isStopped === true || (mode.kind === "replicated" && desiredReplicas(service) === 0);
}

function rolloutSign(
  draft: Draft,
  key: ServiceKey,
  service: Service,
  ended: readonly Task[],
): Task | undefined {
  const outdated = ended.filter((task) => !isUpToDate(service, task.revision));
  if (outdated.length === 0 || service.rollout === "paused") return undefined;
  if (isProven(draft, key, service)) return undefined;
  return outdated.toSorted((a, b) => (b.stoppedAtIndex ?? 0) - (a.stoppedAtIndex ?? 0))[0];
}

/** Whether all tasks have been serving for the rollout's monitor period. */
function isProven(draft: Draft, key: ServiceKey, service: Service): boolean {
  const running = draft.runningOf(key);
  let isProven = running.length > 0;
  for (const task of running) {
    const sinceMs = draft.facts.settledSinceMs(task);
    const provenAtMs = (sinceMs ?? draft.facts.now) + activeRolloutSpec(service).monitorMs;
    if (sinceMs !== undefined) draft.wakeAt(provenAtMs);
    if (sinceMs === undefined || provenAtMs > draft.facts.now) isProven = false;
  }
  return isProven;
}

/**
 * Keeps a preempted task until its slot is refilled, to explain the gap. Likewise for a slot
 * emptied by an update, which counts against its parallelism.
 */
function isMissed(draft: Draft, service: Service, task: Task): boolean {
  const { mode } = service.spec;
  if (isJobMode(mode)) return false;
  const isOfUpdate = wasStoppedForUpdate(draft, service, task);
  if (!isOfUpdate && (!wasPreempted(task) || task.revision !== service.revision)) return false;
  const isSamePlace = (other: Task) =>
    mode.kind === "global" ? other.nodeId === task.nodeId : other.slot === task.slot;
  const running = draft.runningOf(task.service);
  if (running.some(isSamePlace)) return false;
  const isAlike = isOfUpdate ? wasStoppedFirst : wasPreempted;
  const newest = draft.stoppedOf(task.service).filter(isSamePlace).filter(isAlike).at(-1);
  if (newest !== task) return false;
  return !isOfUpdate || mode.kind !== "replicated" || running.length < desiredReplicas(service);
}

function isRememberedFailure(draft: Draft, service: Service, task: Task): boolean {
  const { facts } = draft;
  if (!wasStoppedAsFailed(task) || task.revision !== service.revision) return false;
  if (facts.now - task.createdAtMs > rememberFailureMs) return false;
  const isGlobal = service.spec.mode.kind === "global";
  const place = { ...task, only: isGlobal ? task.nodeId : undefined };
  const isClean = draft
    .runningOf(task.service)
    .filter((other) => (isGlobal ? other.nodeId === task.nodeId : other.slot === task.slot))
    .filter((other) => isUpToDate(service, other.revision))
    .some((other) => facts.now - (facts.settledSinceMs(other) ?? facts.now) >= cleanAfterMs);
  if (isClean) return false;
  const last = rememberedFailures(draft, place, service.revision).slice(-maxRememberedFailures);
  return last.includes(task);
}
