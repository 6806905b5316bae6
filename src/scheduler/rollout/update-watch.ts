// Decides when a new task has served long enough for a rollout to rely on it.

import { activeRolloutSpec, type Service, type Task } from "../../model/state/index.ts";
import type { Draft } from "../draft.ts";
import { isUpToDate } from "../facts.ts";
import { isFailing, isPassedOver } from "../failures.ts";
import type { Position } from "../positions.ts";

/** How long to wait at most for all proxies to confirm a new task. */
const maxProxyWaitMs = 10_000;

/** Returns how many ms a new task must serve before the rollout relies on it. */
export type UpdateWatch = (task: Task) => number;

/**
 * The first batch of an update is monitored for the full `monitor` period while its predecessors
 * stay. After that the periods overlap: a task counts as soon as it serves, although a failure
 * within its period still fails the update. A task that has restarted blocks the others for the
 * full period.
 */
export function watchUpdate(
  draft: Draft,
  service: Service,
  positions: readonly Position[],
): UpdateWatch {
  const { monitorMs } = activeRolloutSpec(service);
  let hasShown: boolean | undefined;
  return (task) => {
    hasShown ??= hasFirstShown(draft, service, positions);
    return hasShown && !wasStartedAgain(draft, service, task) ? 0 : monitorMs;
  };
}

export function wasStartedAgain({ facts }: Draft, service: Service, task: Task): boolean {
  const forgiven = service.forgivenRestarts?.[task.id] ?? 0;
  return (facts.status(task)?.restarts ?? 0) > forgiven;
}

/** Whether one full batch has served for the monitor period. */
function hasFirstShown(draft: Draft, service: Service, positions: readonly Position[]): boolean {
  const { parallelism, monitorMs } = activeRolloutSpec(service);
  let missing = parallelism === 0 ? positions.length : Math.min(parallelism, positions.length);
  for (const { staying } of positions) {
    if (missing === 0) break;
    const isNew = (task: Task) => isUpToDate(service, task.revision);
    if (staying.some((task) => isNew(task) && isEstablished(draft, task, monitorMs))) missing -= 1;
  }
  return missing === 0;
}

/**
 * Whether a slot's new tasks have passed their monitor period or already count as failed. This
 * includes tasks that must move meanwhile.
 */
export function hasShown(
  draft: Draft,
  service: Service,
  { staying, leaving }: Position,
  watch: UpdateWatch,
): boolean {
  const moving = leaving.filter(({ cause }) => cause === "drain" || cause === "constraint");
  return [...staying, ...moving.map(({ task }) => task)].every(
    (task) =>
      task.revision !== service.revision ||
      draft.facts.isLost(task) ||
      isFailing(draft.facts, service, task) ||
      isPassedOver(draft.facts, service, task) ||
      isEstablished(draft, task, watch(task)),
  );
}

/**
 * Whether a task can take over its slot. In an update it must first serve for its monitor period.
 * Until then the old task stays and the next batch waits.
 */
export function isProven(
  draft: Draft,
  service: Service,
  position: Position,
  { task, watch }: { readonly task: Task; readonly watch: UpdateWatch },
): boolean {
  const { facts } = draft;
  if (!facts.isSettled(task)) return false;
  // The new revision must pass monitoring even if the old task's node starts draining.
  const isUpdate = position.leaving.some(
    (each) => each.cause !== "lost" && !isUpToDate(service, each.task.revision),
  );
  if (!isUpdate || task.revision !== service.revision) return true;
  // If all have completed there is nothing to monitor, and a rollback must run the old one again.
  const all = [task, ...position.leaving.map((each) => each.task)];
  if (all.every((each) => facts.status(each)?.phase === "completed")) return true;
  return isEstablished(draft, task, watch(task));
}

/**
 * Whether a task has served for `forMs` and every proxy has seen it. The wait for proxies is
 * bounded, so that one broken node cannot block all rollouts.
 */
export function isEstablished(draft: Draft, task: Task, forMs: number): boolean {
  const { facts } = draft;
  const sinceMs = facts.settledSinceMs(task);
  if (sinceMs === undefined) return false;
  const provenAtMs = sinceMs + forMs;
  if (provenAtMs > facts.now) {
    draft.wakeAt(provenAtMs);
    return false;
  }
  if (provenAtMs + maxProxyWaitMs <= facts.now || facts.isKnownEverywhere(task)) return true;
  draft.wakeAt(provenAtMs + maxProxyWaitMs);
  return false;
}
