// Creates the task for an empty slot, and replaces tasks that are lost, draining or outdated.

import type { ServiceKey, TaskId } from "../lib/index.ts";
import { reservationOf, type TaskTemplate } from "../model/spec/index.ts";
import { hasStableNames } from "../model/spec/pods/pod-update.ts";
import {
  activeRolloutSpec,
  getsTraffic,
  type Service,
  staticHostPorts,
  type Task,
  templateOf,
} from "../model/state/index.ts";
import { findUnmetDependency } from "./dependencies.ts";
import {
  explainBackoff,
  explainDependency,
  explainUnconfirmedStop,
  explainUnplaceable,
  explainWaitingForStop,
  type PlacementRefusal,
} from "./explain/pending.ts";
import { countPlacementFailures, isFailing, recentFailures, retryAtMs } from "./failures.ts";
import { findLostOriginal, findNamesake, isFenced, mayRunUnobserved } from "./fencing.ts";
import { awaitsImage } from "./image-prefetch.ts";
import { fitsWhenEmpty, storageRefusals } from "./placement/feasibility.ts";
import { type Placement, placeTask } from "./placement/placement.ts";
import type { PlacementRequest } from "./placement/placement-request.ts";
import { preempt } from "./placement/preemption.ts";
import { exclusiveStorage } from "./placement/previous-writers.ts";
import type { PlanDraft } from "./plan-draft.ts";
import { chooseRevisionForEmptySlot, isCanaryFull } from "./rollout/canary.ts";
import { findLastVolumeHolder, requiresStopFirst } from "./rollout/update-order.ts";
import type { LeavingCause, SlotState } from "./slots.ts";
import {
  dependencyReason,
  replacesLostReason,
  updateReason,
  wasPreempted,
  wasStoppedFirst,
  wasStoppedForLock,
} from "./stop-reasons.ts";

const unmetReason = "Its node does not meet the constraints any more.";

type TargetRevision = { readonly revision: number; readonly template: TaskTemplate };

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
    .filter((task) => mustNotOverlap || wasStoppedFirst(task) || wasStoppedForLock(task))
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
  const target = chooseRevisionForEmptySlot(draft, slotState.service, service);
  if (target.revision === service.revision && waitsForDependency(draft, service, slotState))
    return false;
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
  const why = outdated ? describeReplacement(draft, outdated) : reason;
  createTask(draft, slotState, placement, target, why, outdated?.task.id);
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
    if (!fitsWhenEmpty(draft.view, { service, template: next.template, only: slotState.only })) {
      explainIfUnplaceable(draft, slotState, placeSlot(draft, service, slotState, all, next, []));
      return false;
    }
    const refusals = storageRefusals(
      draft.view,
      draft.usages,
      buildRequest(draft, service, slotState, all, next, []),
    );
    if (refusals.length > 0) {
      draft.explain(explainUnplaceable(slotState, refusals));
      return false;
    }
    if (first.cause === "revision" && awaitsImage(draft, slotState)) return false;
    for (const { task } of slotState.leaving) {
      draft.stop(task, first.cause === "revision" ? updateReason(service) : dependencyReason);
    }
    return true;
  }
  if (isFenced(service) && first.cause === "lost") {
    for (const { task } of slotState.leaving) draft.stopLost(task);
    return true;
  }
  const target = chooseSuccessorRevision(draft, service, first);
  if (isBackingOff(draft, slotState, target)) return false;
  const placement = placeSlot(draft, service, slotState, all, target, []);
  // On shared storage a move would have two writers, as a start-first update would.
  const movesWriter =
    (first.cause === "drain" || first.cause === "constraint") &&
    exclusiveStorage(draft.view.state, service, target.template, slotState.slot).some(
      ({ isRoaming }) => !isRoaming,
    );
  if (
    placement.kind === "placed" &&
    (isFenced(service) || movesWriter || hasStableNames(service.spec))
  ) {
    for (const { task, cause } of slotState.leaving) draft.stop(task, fencedReason(cause));
    return true;
  }
  if (placement.kind === "placed") {
    const original = findLostOriginal(draft, service, slotState);
    const before = original ?? first.task;
    createTask(draft, slotState, placement, target, describeReplacement(draft, first), before.id);
    if (before.id === first.task.id) return true;
    // The state machine allows a new task beside one running task of its revision, but not two.
    if (first.cause === "lost") draft.stopLost(first.task);
    else if (first.cause === "constraint") draft.stop(first.task, unmetReason);
    return true;
  }
  const mustStopFirst =
    isBlockedByOwnPorts(draft, service, slotState, all, target) ||
    isBlockedByFailingTask(draft, service, slotState, target, placement.refusals);
  if (mustStopFirst) {
    if (awaitsImage(draft, slotState)) return false;
    for (const { task } of slotState.leaving) draft.stop(task, updateReason(service));
    return true;
  }
  // An update can wait for capacity, but a task that lost its node may preempt.
  if (first.cause !== "revision") {
    const request = buildRequest(draft, service, slotState, all, target, []);
    if (preempt(draft, request, placement.refusals)) return true;
  }
  explainIfUnplaceable(draft, slotState, placement);
  return false;
}

function explainIfUnplaceable(draft: PlanDraft, slotState: SlotState, placement: Placement): void {
  if (placement.kind === "unplaceable") {
    draft.explain(explainUnplaceable(slotState, placement.refusals));
  }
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

/**
 * Whether the successor lacks only the capacity that its failing predecessor holds. Stopping that
 * first loses nothing, and the fix may fit nowhere else.
 */
function isBlockedByFailingTask(
  { view, usages }: PlanDraft,
  service: Service,
  { leaving }: SlotState,
  target: TargetRevision,
  refusals: readonly PlacementRefusal[],
): boolean {
  const [first, ...others] = leaving;
  if (first?.cause !== "revision" || others.length > 0) return false;
  const { task } = first;
  const node = view.node(task.nodeId);
  const refusal = refusals.find(({ nodeId }) => nodeId === task.nodeId);
  const isShort = refusal?.code === "insufficient_cpu" || refusal?.code === "insufficient_memory";
  const before = templateOf(view.stateFor(task.service), task);
  if (!isShort || node?.report === undefined || before === undefined) return false;
  // A task that is currently up is still serving clients.
  if (!isFailing(view, service, task) || view.isReady(task)) return false;
  const used = usages.of(task.nodeId);
  const { capacity } = node.report;
  const [needs, freed] = [reservationOf(target.template), reservationOf(before)];
  return (["cpuMillis", "memoryBytes"] as const).every(
    (what) => (needs[what] ?? 0) <= capacity[what] - used[what] + (freed[what] ?? 0),
  );
}

function placeSlot(
  draft: PlanDraft,
  ...target: [Service, SlotState, readonly SlotState[], TargetRevision, readonly Task[]]
): Placement {
  return placeTask(draft.view, draft.usages, buildRequest(draft, ...target));
}

function buildRequest(
  draft: PlanDraft,
  service: Service,
  slotState: SlotState,
  all: readonly SlotState[],
  { revision, template }: TargetRevision,
  leaving: readonly Task[],
): PlacementRequest {
  const key = slotState.service;
  // Leaving tasks do not count as siblings, so successors spread as if they were already gone.
  const leavingIds = new Set<TaskId>();
  for (const each of all) for (const { task } of each.leaving) leavingIds.add(task.id);
  const emptied = draft
    .stoppedTasks(key)
    .filter((task) => task.slot === slotState.slot && wasStoppedFirst(task));
  const dataNode = findLastVolumeHolder(draft, slotState)?.nodeId;
  return {
    service,
    template,
    slot: slotState.slot,
    siblings: draft.countSiblings(key, leavingIds),
    // Ignore failures: on another node, a failing database might start, but empty.
    failures:
      dataNode === undefined ? countPlacementFailures(draft, slotState, revision) : new Map(),
    only: slotState.only,
    preferredNode: dataNode ?? emptied.at(-1)?.nodeId,
    leaving: new Set(leaving.map(({ id }) => id)),
  };
}

function createTask(
  draft: PlanDraft,
  { service, slot, only }: SlotState,
  { nodeId, why }: Extract<Placement, { readonly kind: "placed" }>,
  { revision, template }: TargetRevision,
  reason: string,
  replaces?: TaskId,
): void {
  const replacement = replaces === undefined ? {} : { replaces };
  if (only === undefined) releaseEmptiedSlot(draft, service, slot);
  draft.create(
    { service, slot, revision, nodeId, reason, placement: why, ...replacement },
    template,
  );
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
    ? { revision: service.revision, template: service.spec.template }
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

function fencedReason(cause: LeavingCause): string {
  return cause === "drain"
    ? "Its node is draining; it stops before another one starts."
    : "Its node does not meet the constraints any more; it stops before another one starts.";
}
