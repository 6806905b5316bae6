// Creates the task for an empty slot, and replaces tasks that are lost, draining or outdated.

import type { ServiceKey, TaskId } from "../lib/index.ts";
import { reservationOf, type TaskTemplate } from "../model/spec/index.ts";
import {
  activeRolloutSpec,
  getsTraffic,
  type Service,
  staticHostPorts,
  type Task,
  templateOf,
} from "../model/state/index.ts";
import { whatIsWaitedFor } from "./dependencies.ts";
import type { Draft } from "./draft.ts";
import {
  explainBackOff,
  explainDependency,
  explainUnplaceable,
  explainWaitingForStop,
  type Refusal,
} from "./explain/explain.ts";
import { failuresAgainst, isFailing, rememberedFailures, retryAtMs } from "./failures.ts";
import { isFenced, mayRunUnseen, originalAt } from "./fencing.ts";
import { awaitsImage } from "./images.ts";
import { type Placement, place } from "./placement/placement.ts";
import type { PlacementRequest } from "./placement/placement-request.ts";
import { makeRoom } from "./placement/preemption.ts";
import { exclusiveStorage } from "./placement/previous-writers.ts";
import { fitsWhenEmpty, storageRefusals } from "./placement/refusal.ts";
import type { LeavingCause, Position } from "./positions.ts";
import {
  dependencyReason,
  replacesLostReason,
  updateReason,
  wasLockedOut,
  wasPreempted,
  wasStoppedFirst,
} from "./reasons.ts";
import { holdsOthers, vacancyOf } from "./rollout/canary.ts";
import { lastWithVolumes, stopsFirst } from "./rollout/stops-first.ts";

const unmetReason = "Its node does not meet the constraints any more.";

type Wanted = { readonly revision: number; readonly template: TaskTemplate };

/** Finds the stopped predecessor that a slot must wait for, if tasks must not overlap. */
function waitsForStop(
  draft: Draft,
  service: Service,
  { service: key, slot, only }: Position,
): Task | undefined {
  const mustNotOverlap =
    activeRolloutSpec(service).order === "stop-first" ||
    staticHostPorts(service.spec.template).length > 0;
  return draft
    .stoppedOf(key)
    .filter((task) => mustNotOverlap || wasStoppedFirst(task) || wasLockedOut(task))
    .filter((task) => draft.facts.mayStillRun(task) || mayRunUnseen(draft, service, task))
    .find((task) => (only === undefined ? task.slot === slot : task.nodeId === only));
}

/**
 * Creates a task in an empty slot, unless it is backing off or its predecessor is still stopping.
 * Returns whether the task was created or will be shortly.
 */
export function fillPosition(
  draft: Draft,
  service: Service,
  position: Position,
  all: readonly Position[],
): boolean {
  // A node that is down gets its global tasks when it returns.
  if (position.only !== undefined && !draft.facts.isAlive(position.only)) return false;
  const before = waitsForStop(draft, service, position);
  if (before !== undefined) {
    draft.explain(explainWaitingForStop(position, draft.facts.nodeNameOf(before)));
    return true;
  }
  const wanted = vacancyOf(draft, position.service, service);
  if (wanted.revision === service.revision && waitsForOthers(draft, service, position))
    return false;
  if (backsOff(draft, position, wanted)) return false;
  const placement = placeAt(draft, service, position, all, wanted, []);
  if (placement.kind === "unplaceable") {
    const request = requestOf(draft, service, position, all, wanted, []);
    // A blue-green update fills its own slots, and like any update waits instead of preempting.
    const isUpdate = !getsTraffic(service, wanted.revision);
    if (!isUpdate && makeRoom(draft, request, placement.refusals)) return true;
    const preempted = whyMissed(draft, service, position);
    draft.explain(explainUnplaceable(position, placement.refusals, preempted));
    return false;
  }
  const failed = rememberedFailures(draft, position, wanted.revision).at(-1);
  const reason =
    failed === undefined
      ? "Fills an empty slot of the service."
      : `Replaces the task that failed on ${draft.facts.nodeNameOf(failed)}.`;
  createAt(draft, position, placement, wanted, reason);
  return true;
}

/**
 * Starts the successor of a slot's leaving task, or stops that task first. Returns whether it did
 * either.
 */
export function replacePosition(
  draft: Draft,
  service: Service,
  position: Position,
  all: readonly Position[],
): boolean {
  const [first] = position.leaving;
  if (first === undefined) return false;
  if (position.only !== undefined && !draft.facts.isAlive(position.only)) return false;
  // A fenced task leaves an empty slot, which is then filled with the newest revision.
  const needsNewest = first.cause === "revision" || (isFenced(service) && first.cause !== "lost");
  if (needsNewest && waitsForOthers(draft, service, position)) return false;
  if (
    (first.cause === "revision" && stopsFirst(draft, service, position.leaving)) ||
    first.cause === "dependency"
  ) {
    const next = wantedOf(draft, service, first);
    if (backsOff(draft, position, next)) return false;
    if (!fitsWhenEmpty(draft.facts, { service, template: next.template, only: position.only })) {
      explainNoRoom(draft, position, placeAt(draft, service, position, all, next, []));
      return false;
    }
    const refusals = storageRefusals(
      draft.facts,
      draft.usages,
      requestOf(draft, service, position, all, next, []),
    );
    if (refusals.length > 0) {
      draft.explain(explainUnplaceable(position, refusals));
      return false;
    }
    if (first.cause === "revision" && awaitsImage(draft, position)) return false;
    for (const { task } of position.leaving) {
      draft.stop(task, first.cause === "revision" ? updateReason(service) : dependencyReason);
    }
    return true;
  }
  if (isFenced(service) && first.cause === "lost") {
    for (const { task } of position.leaving) draft.stopLost(task);
    return true;
  }
  const wanted = wantedOf(draft, service, first);
  if (backsOff(draft, position, wanted)) return false;
  const placement = placeAt(draft, service, position, all, wanted, []);
  // On shared storage a move would have two writers, as a start-first update would.
  const movesWriter =
    (first.cause === "drain" || first.cause === "constraint") &&
    exclusiveStorage(service, wanted.template, position.slot).some(({ isRoaming }) => !isRoaming);
  if (placement.kind === "placed" && (isFenced(service) || movesWriter)) {
    for (const { task, cause } of position.leaving) draft.stop(task, fencedReason(cause));
    return true;
  }
  if (placement.kind === "placed") {
    const original = originalAt(draft, service, position);
    const before = original ?? first.task;
    createAt(draft, position, placement, wanted, reasonOf(draft, first), before.id);
    if (before.id === first.task.id) return true;
    // The state machine allows a new task beside one running task of its revision, but not two.
    if (first.cause === "lost") draft.stopLost(first.task);
    else if (first.cause === "constraint") draft.stop(first.task, unmetReason);
    return true;
  }
  const isInTheWay =
    blocksItself(draft, service, position, all, wanted) ||
    holdsRoomInVain(draft, service, position, wanted, placement.refusals);
  if (isInTheWay) {
    if (awaitsImage(draft, position)) return false;
    for (const { task } of position.leaving) draft.stop(task, updateReason(service));
    return true;
  }
  // An update can wait for capacity, but a task that lost its node may preempt.
  if (first.cause !== "revision") {
    const request = requestOf(draft, service, position, all, wanted, []);
    if (makeRoom(draft, request, placement.refusals)) return true;
  }
  explainNoRoom(draft, position, placement);
  return false;
}

function explainNoRoom(draft: Draft, position: Position, placement: Placement): void {
  if (placement.kind === "unplaceable") {
    draft.explain(explainUnplaceable(position, placement.refusals));
  }
}

/** The stop reason of the slot's last preempted task, if any. */
function whyMissed(draft: Draft, { spec }: Service, position: Position): string | undefined {
  const isGlobal = spec.mode.kind === "global";
  return draft
    .stoppedOf(position.service)
    .filter(wasPreempted)
    .findLast(({ nodeId, slot }) => (isGlobal ? nodeId === position.only : slot === position.slot))
    ?.stopReason;
}

/**
 * Whether only the leaving tasks' own host ports block the successor. Start-first can then never
 * succeed, so the slot is updated stop-first.
 */
function blocksItself(
  draft: Draft,
  service: Service,
  position: Position,
  all: readonly Position[],
  wanted: Wanted,
): boolean {
  if (staticHostPorts(wanted.template).length === 0) return false;
  const tasks = position.leaving.map(({ task }) => task);
  return placeAt(draft, service, position, all, wanted, tasks).kind === "placed";
}

/**
 * Whether the successor lacks only the capacity that its failing predecessor holds. Stopping that
 * first loses nothing, and the fix may fit nowhere else.
 */
function holdsRoomInVain(
  { facts, usages }: Draft,
  service: Service,
  { leaving }: Position,
  wanted: Wanted,
  refusals: readonly Refusal[],
): boolean {
  const [first, ...others] = leaving;
  if (first?.cause !== "revision" || others.length > 0) return false;
  const { task } = first;
  const node = facts.nodes.get(task.nodeId);
  const refusal = refusals.find(({ nodeId }) => nodeId === task.nodeId);
  const isShort = refusal?.code === "insufficient_cpu" || refusal?.code === "insufficient_memory";
  const before = templateOf(facts.state, task);
  if (!isShort || node?.report === undefined || before === undefined) return false;
  // A task that is currently up is still serving clients.
  if (!isFailing(facts, service, task) || facts.isSettled(task)) return false;
  const used = usages.of(task.nodeId);
  const { capacity } = node.report;
  const [needs, freed] = [reservationOf(wanted.template), reservationOf(before)];
  return (["cpuMillis", "memoryBytes"] as const).every(
    (what) => (needs[what] ?? 0) <= capacity[what] - used[what] + (freed[what] ?? 0),
  );
}

function placeAt(
  draft: Draft,
  ...wanted: [Service, Position, readonly Position[], Wanted, readonly Task[]]
): Placement {
  return place(draft.facts, draft.usages, requestOf(draft, ...wanted));
}

function requestOf(
  draft: Draft,
  service: Service,
  position: Position,
  all: readonly Position[],
  { revision, template }: Wanted,
  leaving: readonly Task[],
): PlacementRequest {
  const key = position.service;
  // Leaving tasks do not count as siblings, so successors spread as if they were already gone.
  const going = new Set(all.flatMap((each) => each.leaving.map(({ task }) => task.id)));
  const emptied = draft
    .stoppedOf(key)
    .filter((task) => task.slot === position.slot && wasStoppedFirst(task));
  const dataHome = lastWithVolumes(draft, position)?.nodeId;
  return {
    service,
    template,
    slot: position.slot,
    siblings: draft.siblingsOf(key, going),
    // Ignore failures: on another node, a failing database might start, but empty.
    failures: dataHome === undefined ? failuresAgainst(draft, position, revision) : new Map(),
    only: position.only,
    home: dataHome ?? emptied.at(-1)?.nodeId,
    leaving: new Set(leaving.map(({ id }) => id)),
  };
}

function createAt(
  draft: Draft,
  { service, slot, only }: Position,
  { nodeId, why }: Extract<Placement, { readonly kind: "placed" }>,
  { revision, template }: Wanted,
  reason: string,
  replaces?: TaskId,
): void {
  const instead = replaces === undefined ? {} : { replaces };
  if (only === undefined) forgetDebt(draft, service, slot);
  draft.create({ service, slot, revision, nodeId, reason, placement: why, ...instead }, template);
}

/**
 * The capacity freed by a stop-first update may go to another slot whose node was lost or is
 * draining. The update then no longer lowers the replica count, so its emptied slot stops counting
 * against it.
 */
function forgetDebt(draft: Draft, service: ServiceKey, slot: number): void {
  const emptied = draft.stoppedOf(service).filter(wasStoppedFirst);
  if (emptied.length === 0 || emptied.some((task) => task.slot === slot)) return;
  const filled = new Set(draft.runningOf(service).map((task) => task.slot));
  const owed = emptied.find((task) => !filled.has(task.slot) && draft.facts.hasEnded(task));
  if (owed !== undefined) draft.forget(owed);
}

function backsOff(draft: Draft, position: Position, { revision }: Wanted): boolean {
  const failures = rememberedFailures(draft, position, revision);
  const atMs = retryAtMs(draft.facts, failures);
  const { now } = draft.facts;
  if (failures.length === 0 || atMs <= now) return false;
  draft.explain(explainBackOff(position, { failures: failures.length, retryAtMs: atMs, now }));
  draft.wakeAt(atMs);
  return true;
}

/** Whether an unmet dependency blocks the first start of the newest revision. */
function waitsForOthers(draft: Draft, service: Service, position: Position): boolean {
  const what = whatIsWaitedFor(draft, position.service, service);
  if (what !== undefined) draft.explain(explainDependency(position, what));
  return what !== undefined;
}

/**
 * Chooses the successor's revision. While the rollout is paused, baking a canary or waiting for a
 * dependency, a task that only has to move keeps its known-good revision.
 */
function wantedOf(
  draft: Draft,
  service: Service,
  { task: leaving, cause }: Position["leaving"][number],
): Wanted {
  const isHeld =
    service.rollout === "paused" ||
    whatIsWaitedFor(draft, leaving.service, service) !== undefined ||
    (cause !== "revision" && holdsOthers(draft, leaving.service, service));
  const own = isHeld ? templateOf(draft.facts.state, leaving) : undefined;
  return own === undefined
    ? { revision: service.revision, template: service.spec.template }
    : { revision: leaving.revision, template: own };
}

function reasonOf({ facts }: Draft, { task: before, cause }: Position["leaving"][number]): string {
  const task = `the task on ${facts.nodeNameOf(before)}`;
  switch (cause) {
    case "lost":
      return replacesLostReason(facts, before);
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
