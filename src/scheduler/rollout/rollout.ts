// Plans rolling updates: replaces tasks batch by batch, and pauses or rolls back on failures.

import type { ServiceKey } from "../../lib/index.ts";
import {
  activeRolloutSpec,
  findUnmetConstraint,
  type Service,
  serviceKeyOf,
  type Task,
  templateOf,
} from "../../model/state/index.ts";
import type { Draft } from "../draft.ts";
import { isUpToDate } from "../facts.ts";
import { isFailing, isPassedOver, rememberedFailures, restartsSoFar } from "../failures.ts";
import { mayReturn } from "../fencing.ts";
import { fillPosition, replacePosition } from "../fill.ts";
import { hasHopelessImage, isFetching } from "../images.ts";
import { countPlaces } from "../places.ts";
import type { Position } from "../positions.ts";
import { wasStoppedFirst } from "../reasons.ts";
import { isUpdatedInSleep } from "../sleepers.ts";
import { canaryQuota } from "./canary.ts";
import { stopsFirst } from "./stops-first.ts";
import {
  hasShown,
  isProven,
  type UpdateWatch,
  wasStartedAgain,
  watchUpdate,
} from "./update-watch.ts";

/** Maximum number of blocked slots that one plan skips. */
const maxPassedOver = 20;

/**
 * Pauses or rolls back a rollout that exceeds its failure ratio. A resumed rollout is evaluated
 * once its forgiven restarts are committed. Returns whether it decided anything, in which case the
 * rest of the service waits for the next pass.
 *
 * A rollout is in progress while the state has an outdated task, running or stopped.
 * `prune-tasks.ts` keeps one until the new tasks have served for `monitorMs`.
 */
export function judgeRollout(draft: Draft, key: ServiceKey, service: Service): boolean {
  const { failureAction, maxFailureRatio } = activeRolloutSpec(service);
  if (service.rollout === "paused" || failureAction === "continue") return false;
  const tasks = draft.tasksOf(key);
  const areAllNew = tasks.every((task) => isUpToDate(service, task.revision));
  if (areAllNew && !isUpdatedInSleep(service, draft.facts.now)) return false;
  if (service.resumedAtIndex !== undefined && service.forgivenRestarts === undefined) {
    draft.setRollout(key, "normal", { forgivenRestarts: restartsSoFar(draft, key, service) });
    return true;
  }
  const failing = tasks.filter((task) =>
    task.revision === service.revision
      ? isFailing(draft.facts, service, task)
      : hasHopelessImage(draft.facts, task),
  );
  const isGlobal = service.spec.mode.kind === "global";
  const places = new Set(failing.map((task) => (isGlobal ? task.nodeId : task.slot)));
  const total = canaryQuota(draft, key, service) ?? countPlaces(draft.facts, service);
  if (places.size === 0 || places.size / Math.max(1, total) <= maxFailureRatio) return false;
  // Never roll back a rollback, which would loop.
  const canGoBack = failureAction === "rollback" && service.rollout === "normal";
  draft.setRollout(key, canGoBack ? "rolled_back" : "paused");
  return true;
}

/**
 * Converges every slot to exactly one up-to-date task. Slots whose task is lost or draining are
 * handled at once. Outdated ones are updated `parallelism` at a time, each batch after the previous
 * one serves.
 */
export function settlePositions(
  draft: Draft,
  service: Service,
  positions: readonly Position[],
): void {
  const watch = watchUpdate(draft, service, positions);
  const surviving = positions.map((each) => dropSuperfluous(draft, service, each, watch));
  const isUpdating = surviving.some(({ leaving }) =>
    leaving.some(({ cause }) => cause === "revision"),
  );
  let busy = 0;
  const stopped = surviving.flatMap(({ leaving }) => leaving);
  const isStopping = stopsFirst(draft, service, stopped);
  for (const position of surviving) {
    if (draft.isFull) return;
    // Otherwise the old task stayed until the new one had passed monitoring.
    const isWatched =
      isStopping || position.staying.some((task) => wasStartedAgain(draft, service, task));
    if (isOnItsWay(draft, service, position, { all: surviving, watch })) busy += 1;
    else if (isUpdating && isWatched && !hasShown(draft, service, position, watch)) busy += 1;
  }
  rollForward(draft, service, surviving, busy);
}

/**
 * Handles urgent work for a slot. Returns whether the slot has, or is about to get, a task that
 * does not serve yet. Such slots count against the rollout's parallelism.
 */
function isOnItsWay(
  draft: Draft,
  service: Service,
  position: Position,
  { all, watch }: { readonly all: readonly Position[]; readonly watch: UpdateWatch },
): boolean {
  const { staying, leaving } = position;
  if (staying.length > 0) {
    // A global task on a lost node may never start, and must not block the rollout.
    return !staying.some(
      (task) =>
        draft.facts.isLost(task) ||
        isPassedOver(draft.facts, service, task) ||
        isProven(draft, service, position, { task, watch }),
    );
  }
  if (leaving.length === 0) {
    return fillPosition(draft, service, position, all) || isOwed(draft, service, position);
  }
  const isUrgent = leaving.some(({ cause }) => cause === "lost" || cause === "drain");
  return isUrgent && replacePosition(draft, service, position, all);
}

/**
 * Whether an update emptied the slot and there has been no capacity to refill it. If a successor
 * failed, `failureAction` applies instead.
 */
function isOwed(draft: Draft, service: Service, position: Position): boolean {
  const { service: key, slot, only } = position;
  if (rememberedFailures(draft, position, service.revision).length > 0) return false;
  return draft
    .stoppedOf(key)
    .filter((task) => (only === undefined ? task.slot === slot : task.nodeId === only))
    .some((task) => wasStoppedForUpdate(draft, service, task));
}

/** Whether only an update keeps the task from running: its node is up and should run it. */
export function wasStoppedForUpdate({ facts }: Draft, service: Service, task: Task): boolean {
  const node = facts.nodes.get(task.nodeId);
  if (!wasStoppedFirst(task) || node === undefined || facts.isLost(task)) return false;
  if (service.spec.mode.kind !== "global") return true;
  // A global task is not replaced if its node is down, draining or no longer meets the constraints.
  const isFit = findUnmetConstraint(service.spec, node) === undefined;
  return isFit && node.status === "alive" && node.node.eligibility === "active";
}

/**
 * Stops duplicates, and leaving tasks whose successor has taken over. In a paused rollout both
 * revisions count as staying. The new one wins only if it is stable, so that a briefly running
 * crash loop cannot displace a serving task.
 */
function dropSuperfluous(
  draft: Draft,
  service: Service,
  position: Position,
  watch: UpdateWatch,
): Position {
  const { facts } = draft;
  const isPaused = service.rollout === "paused";
  const [kept, ...doubles] = position.staying.toSorted(
    (a, b) =>
      Number(facts.isSettled(b)) - Number(facts.isSettled(a)) ||
      Number(hasProven(draft, service, b)) - Number(hasProven(draft, service, a)) ||
      (isPaused ? a.revision - b.revision : b.revision - a.revision) ||
      a.createdAtMs - b.createdAtMs ||
      (a.id < b.id ? -1 : 1),
  );
  for (const task of doubles) {
    if (!isLookedAt(draft, task)) draft.stop(task, "Another task does the same work.");
  }
  if (kept === undefined) {
    return withoutOutdatedDoubles(draft, service, withoutLostDoubles(draft, service, position));
  }
  const isDone = isProven(draft, service, position, { task: kept, watch });
  // Lost tasks wait too: their node may return with them before the successor serves.
  const leaving = position.leaving.filter((each) => {
    const { task, cause } = each;
    if (mayReturn(service, task, cause) && isUpToDate(service, task.revision)) return true;
    if (isDone) draft.stop(task, stopReasonOf(draft, service, each, kept));
    return !isDone;
  });
  return { ...position, staying: [kept], leaving };
}

/** Whether a task has been serving for the monitor period. */
export function hasProven({ facts }: Draft, service: Service, task: Task): boolean {
  const sinceMs = facts.settledSinceMs(task);
  return sinceMs !== undefined && facts.now - sinceMs >= activeRolloutSpec(service).monitorMs;
}

/**
 * Stops redundant lost tasks. One needs no replacement of its own while an older task still serves
 * the slot.
 */
function withoutLostDoubles(draft: Draft, service: Service, position: Position): Position {
  const present = position.leaving.filter(({ cause }) => cause !== "lost");
  if (present.length === 0) {
    const [first, ...others] = position.leaving.toSorted(
      (a, b) => a.task.createdAtMs - b.task.createdAtMs,
    );
    for (const { task } of others) draft.stopLost(task);
    return { ...position, leaving: first === undefined ? [] : [first] };
  }
  for (const { task, cause } of position.leaving) {
    if (cause !== "lost" || mayReturn(service, task, cause)) continue;
    draft.stopLost(task);
  }
  return { ...position, leaving: present };
}

/**
 * A superseded update leaves the old task and its unfinished successor. One is enough until the
 * newest serves, and both might use the capacity that it needs. The one that has served for
 * `monitorMs` stays, since the other may be between crashes.
 */
function withoutOutdatedDoubles(draft: Draft, service: Service, position: Position): Position {
  const { facts } = draft;
  const [kept, ...doubles] = position.leaving.toSorted(
    (a, b) =>
      Number(facts.isSettled(b.task)) - Number(facts.isSettled(a.task)) ||
      Number(hasProven(draft, service, b.task)) - Number(hasProven(draft, service, a.task)) ||
      Number(a.cause === "drain") - Number(b.cause === "drain") ||
      a.task.createdAtMs - b.task.createdAtMs ||
      (a.task.id < b.task.id ? -1 : 1),
  );
  if (kept === undefined) return position;
  const isServed = facts.isSettled(kept.task);
  const superfluous = doubles.filter(({ task, cause }) => {
    // A task on an unreachable node may still be serving.
    const mayStop = cause !== "lost" && (isServed || facts.isAlive(task.nodeId));
    return mayStop && !isLookedAt(draft, task);
  });
  for (const { task } of superfluous) draft.stop(task, "Another task does the same work.");
  return { ...position, leaving: position.leaving.filter((each) => !superfluous.includes(each)) };
}

/** Whether an unhealthy task is kept for debugging although another has taken over. */
function isLookedAt(draft: Draft, task: Task): boolean {
  const isKept = templateOf(draft.facts.state, task)?.healthCheck?.keepUnhealthy === true;
  return isKept && draft.facts.status(task)?.health === "unhealthy";
}

function rollForward(
  draft: Draft,
  service: Service,
  positions: readonly Position[],
  busy: number,
): void {
  const due = positions.filter(
    ({ staying, leaving }) =>
      staying.length === 0 &&
      leaving.length > 0 &&
      leaving.every(({ cause }) => cause !== "lost" && cause !== "drain"),
  );
  if (due.length === 0) return;
  const { parallelism, delayMs } = activeRolloutSpec(service);
  const [{ service: key } = { service: undefined }] = positions;
  const quota = key === undefined ? undefined : canaryQuota(draft, key, service);
  const forCanary = quota === undefined ? positions.length : quota - updatedPlaces(positions);
  const budget = Math.min((parallelism === 0 ? positions.length : parallelism) - busy, forCanary);
  if (budget <= 0 || isTooSoon(draft, service, positions, delayMs)) return;
  // Replace tasks that do not serve first, which costs no availability.
  const order = due.toSorted(
    (a, b) => Number(isServing(draft, a)) - Number(isServing(draft, b)) || a.slot - b.slot,
  );
  let left = budget;
  // A slot that is backing off or lacks capacity must not block the others.
  for (const position of order.slice(0, budget + maxPassedOver)) {
    if (draft.isFull || left === 0) return;
    if (replacePosition(draft, service, position, positions)) left -= 1;
    // This slot is effectively empty and next in line, so do not take down a serving one instead.
    else if (!isServing(draft, position) && isFetching(draft.facts, position)) left -= 1;
  }
}

/** Whether the previous batch has served for less than `delayMs`. */
function isTooSoon(
  draft: Draft,
  service: Service,
  positions: readonly Position[],
  delayMs: number,
): boolean {
  const since = positions
    .flatMap(({ staying }) => staying)
    .filter((task) => task.revision === service.revision)
    .map((task) => draft.facts.settledSinceMs(task) ?? 0);
  const nextMs = Math.max(0, ...since) + delayMs;
  if (nextMs <= draft.facts.now) return false;
  draft.delayUpdate(serviceKeyOf(service.spec), nextMs);
  return true;
}

function isServing(draft: Draft, { leaving }: Position): boolean {
  return leaving.some(({ task }) => draft.facts.isSettled(task));
}

function stopReasonOf(
  draft: Draft,
  service: Service,
  { task, cause }: Position["leaving"][number],
  kept: Task,
): string {
  const successor = `a new task on ${draft.facts.nodeNameOf(kept)}`;
  switch (cause) {
    case "lost":
      return `Its ${draft.facts.whatWasLost(task)} was lost; ${successor} replaces it.`;
    case "drain":
      return `Its node is draining; ${successor} replaces it.`;
    case "constraint":
      return `Its node does not meet the constraints any more; ${successor} replaces it.`;
    case "dependency":
      return `A service that it depends on was updated; ${successor} replaces it.`;
    case "revision":
      return `Updated to revision ${service.revision}; ${successor} replaces it.`;
  }
}

/** Counts the slots that have an up-to-date task or are empty. */
function updatedPlaces(positions: readonly Position[]): number {
  return positions.filter(({ staying, leaving }) => staying.length > 0 || leaving.length === 0)
    .length;
}
