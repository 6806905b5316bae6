import { rolloutOf, type Service, type Task } from "../../model/state/index.ts";
import type { Draft } from "../draft.ts";
import { isUpToDate } from "../facts.ts";
import { isFailing, isPassedOver } from "../failures.ts";
import type { Position } from "../positions.ts";

/** A new task that serves is relied on after this long, though a proxy has not confirmed it. */
const maxProxyWaitMs = 10_000;

/** For how long a new task has to have been serving before others may rely on it, ms. */
export type UpdateWatch = (task: Task) => number;

/**
 * The first tasks of an update, as many as are replaced at a time, are watched for the whole time
 * of `monitor` while what they replace stays. When they have shown that the version works, the
 * times of those that follow overlap: one counts as soon as it serves, and a failure within its
 * time still ends the update. One that had to be started again holds up the others until it has
 * been serving for the whole time.
 */
export function watchUpdate(
  draft: Draft,
  service: Service,
  positions: readonly Position[],
): UpdateWatch {
  const { monitorMs } = rolloutOf(service);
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

/** Whether as many as are replaced at a time have been serving for the whole time of `monitor`. */
function hasFirstShown(draft: Draft, service: Service, positions: readonly Position[]): boolean {
  const { parallelism, monitorMs } = rolloutOf(service);
  let missing = parallelism === 0 ? positions.length : Math.min(parallelism, positions.length);
  for (const { staying } of positions) {
    if (missing === 0) break;
    const isNew = (task: Task) => isUpToDate(service, task.revision);
    if (staying.some((task) => isNew(task) && isEstablished(draft, task, monitorMs))) missing -= 1;
  }
  return missing === 0;
}

/**
 * Whether what an update has started has been serving for as long as it is watched, or has failed
 * and was judged by that. So too where it has to move meanwhile.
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
 * Whether a task may be relied on. One that takes the place of another by an update has to
 * serve for as long as it is watched first: until then the old one stays, and the next batch waits.
 */
export function isProven(
  draft: Draft,
  service: Service,
  position: Position,
  { task, watch }: { readonly task: Task; readonly watch: UpdateWatch },
): boolean {
  const { facts } = draft;
  if (!facts.isSettled(task)) return false;
  // Also where the old one's node drains meanwhile: the new revision has to show first.
  const isUpdate = position.leaving.some(
    (each) => each.cause !== "lost" && !isUpToDate(service, each.task.revision),
  );
  if (!isUpdate || task.revision !== service.revision) return true;
  // Where all have ended there is nothing to watch, and a roll-back has to run the old one again.
  const all = [task, ...position.leaving.map((each) => each.task)];
  if (all.every((each) => facts.status(each)?.phase === "completed")) return true;
  return isEstablished(draft, task, watch(task));
}

/**
 * Whether a task has been serving for so long, and every proxy knows it by now. A proxy that
 * does not say so is waited for in bounds: one broken node must not end all roll-outs.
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
