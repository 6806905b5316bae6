// Creates the task for an empty slot, and replaces tasks that are lost, draining or outdated.

import type { ServiceKey } from "../lib/index.ts";
import type { StopCause } from "../model/reasons/stop-cause.ts";
import { hasStableNames } from "../model/spec/pods/pod-update.ts";
import { atRevision } from "../model/state/at-revision.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  clusterVersionOf,
  getsTraffic,
  type Service,
  staticHostPorts,
  type Task,
  templateOf,
} from "../model/state/index.ts";
import { roomWaitMinVersion } from "../model/state/scheduling/room.ts";
import { isShuttingDown } from "../model/state/scheduling/shutdown.ts";
import { findUnmetDependency } from "./dependencies.ts";
import { awaitsBudget } from "./drain.ts";
import {
  explainBackoff,
  explainBlockedMove,
  explainDependency,
  explainUnconfirmedStop,
  explainUnplaceable,
  explainWaitingForStop,
  type PendingReplica,
  type PlacementRefusal,
} from "./explain/pending.ts";
import { recentFailures, retryAtMs } from "./failures.ts";
import { findLostOriginal, findNamesake, isFenced, mayRunUnobserved } from "./fencing.ts";
import type { Placement } from "./placement/placement.ts";
import { preempt } from "./placement/preemption.ts";
import { exclusiveStorage } from "./placement/previous-writers.ts";
import type { PlanDraft } from "./plan-draft.ts";
import { findAwaitedRestorePoint } from "./rollout/await-restore-point.ts";
import { chooseRevisionForEmptySlot, isCanaryFull } from "./rollout/canary.ts";
import { chooseFallback } from "./rollout/fallback.ts";
import { mustStopForRoom } from "./rollout/own-room.ts";
import { isFirstAttempt } from "./rollout/refused-pods.ts";
import { mayStopFirst } from "./rollout/stop-first.ts";
import { requiresStopFirst } from "./rollout/update-order.ts";
import { findLastOccupant } from "./rollout/working-revision.ts";
import { isUpToDate } from "./scheduler-view.ts";
import { buildRequest, newestRevision, placeSlot, type TargetRevision } from "./slot-request.ts";
import { isDisplaced, type SlotState } from "./slots.ts";
import {
  replacesLostReason,
  wasDisrupted,
  wasPreempted,
  wasStoppedFirst,
  wasStoppedForLock,
  wasWithdrawn,
} from "./stop-reasons.ts";
import { awaitsTurn } from "./store-turns.ts";

/** Finds the stopped predecessor that a slot must wait for, if tasks must not overlap. */
function findStoppingPredecessor(
  draft: PlanDraft,
  service: Service,
  { service: key, slot, only }: SlotState,
): Task | undefined {
  const mustNotOverlap =
    activeRolloutSpec(service).order === "stop-first" ||
    staticHostPorts(service.spec.template).length > 0;
  return draft
    .stoppedTasks(key)
    .filter(
      (task) =>
        mustNotOverlap || wasStoppedFirst(task) || wasStoppedForLock(task) || wasWithdrawn(task),
    )
    .filter((task) => draft.view.mayStillRun(task) || mayRunUnobserved(draft, service, task))
    .find((task) => (only === undefined ? task.slot === slot : task.nodeId === only));
}

/**
 * Creates a task in an empty slot, unless it is backing off or its predecessor is still stopping.
 * A surge pod is created the same way, beside the slot's leaving one. Returns whether the task was
 * created or will be shortly.
 */
export function fillSlot(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
): boolean {
  // A node that is down gets its global tasks when it returns.
  if (slotState.only !== undefined && !draft.view.isAlive(slotState.only)) return false;
  const namesake = findNamesake(draft, service, slotState);
  const before = namesake ?? findStoppingPredecessor(draft, service, slotState);
  if (before !== undefined) {
    const isUnconfirmed = namesake !== undefined && draft.view.isDown(namesake.nodeId);
    const explain = isUnconfirmed ? explainUnconfirmedStop : explainWaitingForStop;
    draft.explain(explain(slotState, draft.view.nodeNameOf(before)));
    return true;
  }
  const preferred = chooseRevisionForEmptySlot(draft, slotState.service, service);
  const target = withFallback(draft, service, slotState, all, preferred);
  if (target.revision === service.revision && waitsForDependency(draft, service, slotState))
    return false;
  if (waitsForRestorePoint(draft, service, slotState, target)) return false;
  if (isBackingOff(draft, slotState, target)) return false;
  const placement = placeSlot(draft, service, slotState, all, target, []);
  if (placement.kind === "unplaceable") {
    const request = buildRequest(draft, service, slotState, all, target, []);
    // A blue-green update fills its own slots, and like any update waits instead of preempting.
    const isUpdate = !getsTraffic(service, target.revision);
    if (!isUpdate && preempt(draft, request, placement.refusals)) return true;
    const preempted = findPreemptionReason(draft, service, slotState);
    draft.explain(explainUnplaceable(slotState, placement.refusals, preempted));
    return false;
  }
  const failed = recentFailures(draft, slotState, target.revision).at(-1);
  const reason =
    failed === undefined
      ? "Fills an empty slot of the service."
      : `Replaces the task that failed on ${draft.view.nodeNameOf(failed)}.`;
  const [outdated] = slotState.leaving;
  const isFirst = target.revision === service.revision && isFirstAttempt(draft, service, slotState);
  const origin: Origin = outdated
    ? { reason: describeReplacement(draft, outdated), replaces: outdated.task.id }
    : { reason, ...(isFirst && { isFirstAttempt: true }) };
  createTask(draft, slotState, placement, target, origin);
  return true;
}

/**
 * Starts the successor of a slot's leaving task, or stops that task first. Returns whether it did
 * either.
 */
export function replaceSlotTask(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
): boolean {
  const [first] = slotState.leaving;
  if (first === undefined) return false;
  if (slotState.only !== undefined && !draft.view.isAlive(slotState.only)) return false;
  // A fenced task leaves an empty slot, which is then filled with the newest revision.
  const needsNewest = first.cause === "revision" || (isFenced(service) && first.cause !== "lost");
  if (needsNewest && waitsForDependency(draft, service, slotState)) return false;
  if (
    (first.cause === "revision" && requiresStopFirst(draft, service, slotState.leaving)) ||
    first.cause === "dependency"
  ) {
    const next = chooseSuccessorRevision(draft, service, first);
    if (isBackingOff(draft, slotState, next)) return false;
    if (!mayStopFirst(draft, atRevision(service, next.revision), slotState, all)) return false;
    if (awaitsTurn(draft, slotState, next.revision)) return false;
    const cause: StopCause =
      first.cause === "revision"
        ? { code: "stopped_for_update", revision: service.revision }
        : { code: "stopped_for_dependency" };
    for (const { task } of slotState.leaving) draft.stop(task, cause);
    return true;
  }
  if (isFenced(service) && first.cause === "lost")
    return stopLostFencedTasks(draft, service, slotState, all);
  const preferred = chooseSuccessorRevision(draft, service, first);
  const target = withFallback(draft, service, slotState, all, preferred);
  if (isBackingOff(draft, slotState, target)) return false;
  const placement = placeSlot(draft, service, slotState, all, target, []);
  if (placement.kind === "placed") {
    if (!mayOverlap(draft, service, first, target))
      return stopForMove(draft, atRevision(service, target.revision), slotState, all);
    if (waitsForRestorePoint(draft, service, slotState, target)) return false;
    if (first.cause === "revision" && awaitsTurn(draft, slotState, target.revision)) return false;
    startSuccessor(draft, service, slotState, placement, target);
    return true;
  }
  // The planner of volume groups asks the same budget before it begins the move.
  const awaitsMove = placement.refusals.some(({ awaits }) => awaits === "move");
  if (awaitsMove && awaitsBudget(draft, slotState, first.task)) return false;
  const request = buildRequest(draft, service, slotState, all, target, []);
  const lacksRoom = mustStopForRoom(draft, service, slotState, { request, ...placement });
  if (lacksRoom || isBlockedByOwnPorts(draft, service, slotState, all, target)) {
    if (!mayStopFirst(draft, service, slotState, all)) return false;
    if (awaitsTurn(draft, slotState, target.revision)) return false;
    const isKnown = clusterVersionOf(draft.view.state) >= roomWaitMinVersion;
    const why = lacksRoom && isKnown ? ({ lacksRoom } as const) : {};
    for (const { task } of slotState.leaving)
      draft.stop(task, { code: "stopped_for_update", revision: service.revision, ...why });
    return true;
  }
  // An update can wait for capacity, but a task that lost its node may preempt.
  if (first.cause !== "revision" && preempt(draft, request, placement.refusals)) return true;
  draft.explain(explainUnreplaced(draft, slotState, placement.refusals));
  return false;
}

/**
 * Starts their leases running out, and returns whether it did. A task that can only wait for its
 * node's reboot is kept: the node may be cordoned, and would then refuse a new one.
 */
function stopLostFencedTasks(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
): boolean {
  const tasks = slotState.leaving.map(({ task }) => task);
  if (tasks.every(({ nodeId }) => isShuttingDown(draft.view.node(nodeId)?.node))) {
    const placement = placeSlot(draft, service, slotState, all, newestRevision(service), tasks);
    if (placement.kind === "unplaceable") {
      draft.explain(explainUnplaceable(slotState, placement.refusals));
      return false;
    }
  }
  for (const task of tasks) draft.stopLost(task);
  return true;
}

/**
 * Replaces an old task that was deleted, or has to leave its node, while its successor does not
 * serve. Whichever of the two new tasks serves first takes over.
 */
export function restoreOldTask(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
): void {
  const { staying, leaving } = slotState;
  const isUnreadySuccessor = (task: Task) =>
    isUpToDate(service, task.revision) && !draft.view.isReady(task);
  if (!staying.every(isUnreadySuccessor) || !leaving.every(isDisplaced)) return;
  const old = leaving[0]?.task ?? findLastOccupant(draft, service, slotState);
  if (old === undefined || (old.desired === "stopped" && !wasDisrupted(old))) return;
  const target = chooseFallback(draft, service, slotState, all);
  if (target === undefined) return;
  const placement = placeSlot(draft, service, slotState, all, target, []);
  if (placement.kind === "placed") startSuccessor(draft, service, slotState, placement, target);
  else draft.explain(explainUnreplaced(draft, slotState, placement.refusals));
}

function explainUnreplaced(
  { view }: PlanDraft,
  slotState: SlotState,
  refusals: readonly PlacementRefusal[],
): PendingReplica {
  // The cause also covers a shutdown, which stops the task anyway.
  const held = slotState.leaving.find(
    ({ task, cause }) => cause === "drain" && !isShuttingDown(view.node(task.nodeId)?.node),
  );
  if (held === undefined) return explainUnplaceable(slotState, refusals);
  return explainBlockedMove(slotState, view.nodeNameOf(held.task), refusals);
}

/** Prefers the fallback to the newest revision, unless only the newest finds a node. */
function withFallback(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
  preferred: TargetRevision,
): TargetRevision {
  const isUpdate = !slotState.leaving.every(isDisplaced);
  if (isUpdate || preferred.revision !== service.revision) return preferred;
  // A running migration may have changed the data under the old revision.
  if (findUnmetDependency(draft, slotState.service, service) !== undefined) return preferred;
  const fallback = chooseFallback(draft, service, slotState, all);
  if (fallback === undefined) return preferred;
  const fits = (target: TargetRevision) =>
    placeSlot(draft, service, slotState, all, target, []).kind === "placed";
  return fits(fallback) || !fits(preferred) ? fallback : preferred;
}

/** Whether a task may keep running until its successor serves. */
function mayOverlap(
  { view }: PlanDraft,
  service: Service,
  { task, cause }: SlotState["leaving"][number],
  { template }: TargetRevision,
): boolean {
  if (cause === "drain" || cause === "constraint")
    return !stopsBeforeMove(view.state, service, template, task.slot);
  return !neverOverlaps(service);
}

function neverOverlaps(service: Service): boolean {
  return isFenced(service) || hasStableNames(service.spec);
}

/** Whether a replica that leaves a live node must stop before its successor starts. */
export function stopsBeforeMove(
  state: ClusterState,
  service: Service,
  template: TargetRevision["template"],
  slot: number,
): boolean {
  if (neverOverlaps(service)) return true;
  // On shared storage a move would have two writers, as a start-first update would.
  return exclusiveStorage(state, service, template, slot).some(({ isRoaming }) => !isRoaming);
}

/** Stops tasks whose successor has found another node. Returns whether it did. */
function stopForMove(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
): boolean {
  const { leaving } = slotState;
  const isUpdate = leaving.some(({ task }) => !isUpToDate(service, task.revision));
  if (isUpdate && !mayStopFirst(draft, service, slotState, all)) return false;
  if (leaving.some(({ task, cause }) => cause === "drain" && awaitsBudget(draft, slotState, task)))
    return false;
  if (awaitsTurn(draft, slotState, service.revision)) return false;
  for (const { task, cause } of leaving) {
    const code = cause === "drain" ? "node_draining" : "constraint_unmet";
    draft.stop(task, { code, isFenced: true });
  }
  return true;
}

function startSuccessor(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  placement: Extract<Placement, { readonly kind: "placed" }>,
  target: TargetRevision,
): void {
  const [first] = slotState.leaving;
  if (first === undefined) {
    createTask(draft, slotState, placement, target, {
      reason: "Serves until its slot is updated.",
    });
    return;
  }
  const before = findLostOriginal(draft, service, slotState) ?? first.task;
  const origin = { reason: describeReplacement(draft, first), replaces: before.id };
  createTask(draft, slotState, placement, target, origin);
  if (before.id === first.task.id) return;
  // The state machine allows a new task beside one running task of its revision, but not two.
  if (first.cause === "lost") draft.stopLost(first.task);
  else if (first.cause === "constraint") draft.stop(first.task, { code: "constraint_unmet" });
}

/** The stop reason of the slot's last preempted task, if any. */
function findPreemptionReason(
  draft: PlanDraft,
  { spec }: Service,
  slotState: SlotState,
): string | undefined {
  const isGlobal = spec.mode.kind === "global";
  return draft
    .stoppedTasks(slotState.service)
    .filter(wasPreempted)
    .findLast(({ nodeId, slot }) =>
      isGlobal ? nodeId === slotState.only : slot === slotState.slot,
    )?.stopReason;
}

/**
 * Whether only the leaving tasks' own host ports block the successor. Start-first can then never
 * succeed, so the slot is updated stop-first.
 */
function isBlockedByOwnPorts(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
  target: TargetRevision,
): boolean {
  if (staticHostPorts(target.template).length === 0) return false;
  const tasks = slotState.leaving.map(({ task }) => task);
  return placeSlot(draft, service, slotState, all, target, tasks).kind === "placed";
}

type Origin = Pick<Task, "reason" | "replaces" | "isFirstAttempt">;

function createTask(
  draft: PlanDraft,
  { service, slot, only }: SlotState,
  { nodeId, why }: Extract<Placement, { readonly kind: "placed" }>,
  { revision, template }: TargetRevision,
  origin: Origin,
): void {
  if (only === undefined) releaseEmptiedSlot(draft, service, slot);
  draft.create({ service, slot, revision, nodeId, placement: why, ...origin }, template);
}

/**
 * The capacity freed by a stop-first update may go to another slot whose node was lost or is
 * draining. The update then no longer lowers the replica count, so its emptied slot stops counting
 * against it.
 */
function releaseEmptiedSlot(draft: PlanDraft, service: ServiceKey, slot: number): void {
  const emptied = draft.stoppedTasks(service).filter(wasStoppedFirst);
  if (emptied.length === 0 || emptied.some((task) => task.slot === slot)) return;
  const filled = new Set(draft.runningTasks(service).map((task) => task.slot));
  const unfilled = emptied.find((task) => !filled.has(task.slot) && draft.view.hasEnded(task));
  if (unfilled !== undefined) draft.forget(unfilled);
}

function isBackingOff(
  draft: PlanDraft,
  slotState: SlotState,
  { revision }: TargetRevision,
): boolean {
  const failures = recentFailures(draft, slotState, revision);
  const atMs = retryAtMs(draft.view, failures);
  const { now } = draft.view;
  if (failures.length === 0 || atMs <= now) return false;
  draft.explain(explainBackoff(slotState, { failures: failures.length, retryAtMs: atMs, now }));
  draft.wakeAt(atMs);
  return true;
}

/** Whether an unmet dependency blocks the first start of the newest revision. */
function waitsForDependency(draft: PlanDraft, service: Service, slotState: SlotState): boolean {
  const what = findUnmetDependency(draft, slotState.service, service);
  if (what !== undefined) draft.explain(explainDependency(slotState, what));
  return what !== undefined;
}

/** Whether the newest revision has to wait until its data is saved. */
function waitsForRestorePoint(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  { revision }: TargetRevision,
): boolean {
  const wait =
    revision === service.revision && findAwaitedRestorePoint(draft, service, slotState, "start");
  if (wait) draft.explain(wait);
  return Boolean(wait);
}

/**
 * Chooses the successor's revision. While the rollout is paused, baking a canary or waiting for a
 * dependency, a task that only has to move keeps its known-good revision.
 */
function chooseSuccessorRevision(
  draft: PlanDraft,
  service: Service,
  { task: leaving, cause }: SlotState["leaving"][number],
): TargetRevision {
  const isHeld =
    service.rollout === "paused" ||
    findUnmetDependency(draft, leaving.service, service) !== undefined ||
    (cause !== "revision" && isCanaryFull(draft, leaving.service, service));
  const own = isHeld ? templateOf(draft.view.stateFor(leaving.service), leaving) : undefined;
  return own === undefined
    ? newestRevision(service)
    : { revision: leaving.revision, template: own };
}

function describeReplacement(
  { view }: PlanDraft,
  { task: before, cause }: SlotState["leaving"][number],
): string {
  const task = `the task on ${view.nodeNameOf(before)}`;
  switch (cause) {
    case "lost":
      return replacesLostReason(view, before);
    case "drain":
      return `Replaces ${task}, which is draining.`;
    case "constraint":
      return `Replaces ${task}, which no longer meets the constraints.`;
    case "dependency":
    case "revision":
      return `Updates ${task} from revision ${before.revision}.`;
  }
}
