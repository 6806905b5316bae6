// Scales a service: chooses the replicas to stop and the slots to fill.

import { pluralize, type ServiceKey } from "../lib/index.ts";
import { wasStoppedAsFailed } from "../model/reasons/legacy/state.ts";
import {
  activeRolloutSpec,
  desiredReplicas,
  type Service,
  slotsWithData,
  type Task,
} from "../model/state/index.ts";
import { countByNode, type Draft } from "./draft.ts";
import { mayRunUnseen } from "./fencing.ts";
import { tyingVolumes } from "./placement/shared-volumes.ts";
import { occupiedSlots, type Position } from "./positions.ts";
import { wasLockedOut, wasStoppedFirst } from "./reasons.ts";
import { hasProven } from "./rollout/rollout.ts";

/**
 * Stops excess replicas. It prefers, in order: those not serving, those not yet stable, those whose
 * slot number does not matter, those due for replacement, the newest, and those with the most
 * siblings on their node.
 */
export function stopExcessReplicas(draft: Draft, key: ServiceKey, service: Service): void {
  const wanted = desiredReplicas(service);
  let slots = occupiedSlots(draft, key, service);
  while (slots.length > wanted && !draft.isFull) {
    const victim = chooseVictim(draft, service, slots);
    if (victim === undefined) return;
    const reason = `Scaled down to ${pluralize(wanted, "replica")}.`;
    for (const task of tasksAt(victim)) draft.stop(task, reason);
    slots = slots.filter((each) => each !== victim);
  }
}

/** Stops a global service's tasks on nodes that are no longer eligible. */
export function stopMisplacedGlobals(
  draft: Draft,
  key: ServiceKey,
  wanted: readonly Position[],
): void {
  const nodes = new Set(wanted.map(({ only }) => only));
  for (const task of draft.runningOf(key)) {
    if (nodes.has(task.nodeId)) continue;
    draft.stop(task, "Its node is draining or does not meet the constraints any more.");
  }
}

/** The empty slots of a replicated service, in the order in which to fill them. */
export function vacantSlots(
  draft: Draft,
  key: ServiceKey,
  service: Service,
  occupied: readonly Position[],
): readonly Position[] {
  const missing = desiredReplicas(service) - occupied.length;
  const taken = new Set(occupied.map(({ slot }) => slot));
  const slots: number[] = [];
  const offer = (slot: number) => {
    if (slots.length >= missing || taken.has(slot)) return;
    taken.add(slot);
    slots.push(slot);
  };
  // Refill a failed slot before a fresh one, or its backoff would be bypassed. Slots with data
  // still come first.
  const withData = missing > 0 ? slotsWithData(draft.facts.state, service.spec) : [];
  const traces = draft.tasksOf(key).filter((task) => leavesTraces(draft, service, task));
  const yields = (task: Task) =>
    wasStoppedAsFailed(task) && withData.length > 0 && !withData.includes(task.slot);
  for (const task of traces) if (!yields(task)) offer(task.slot);
  withData.forEach(offer);
  for (const task of traces) offer(task.slot);
  for (let slot = 1; slots.length < missing; slot += 1) offer(slot);
  return slots.map((slot) => ({ service: key, slot, only: undefined, staying: [], leaving: [] }));
}

function leavesTraces(draft: Draft, service: Service, task: Task): boolean {
  if (task.desired === "running") return false;
  if (wasStoppedAsFailed(task)) return task.revision === service.revision;
  if (wasStoppedFirst(task) || wasLockedOut(task)) return true;
  return (
    activeRolloutSpec(service).order === "stop-first" &&
    (draft.facts.mayStillRun(task) || mayRunUnseen(draft, service, task))
  );
}

function chooseVictim(
  draft: Draft,
  service: Service,
  slots: readonly Position[],
): Position | undefined {
  const siblings = countByNode(slots.flatMap(tasksAt));
  const crowdOf = (slot: Position) =>
    Math.max(0, ...tasksAt(slot).map((task) => siblings.get(task.nodeId) ?? 0));
  const loadOf = (slot: Position) =>
    Math.max(0, ...tasksAt(slot).map((task) => draft.usages.of(task.nodeId).tasks));
  const provenOf = (slot: Position) => Math.min(standingOf(draft, service, slot), 2);
  // Clients address `db.1` as the primary. Replicas with their own data are removed highest slot
  // first.
  const hasData = tyingVolumes(service.spec, 1).length > 0;
  const numberOf = ({ slot }: Position) => (hasData ? slot : Math.min(slot, 2));
  return slots.toSorted(
    (a, b) =>
      provenOf(a) - provenOf(b) ||
      numberOf(b) - numberOf(a) ||
      standingOf(draft, service, a) - standingOf(draft, service, b) ||
      createdMs(b) - createdMs(a) ||
      crowdOf(b) - crowdOf(a) ||
      loadOf(b) - loadOf(a) ||
      b.slot - a.slot,
  )[0];
}

/**
 * Scores how much a replica is worth keeping. Updated ones rank highest, so that a rollout does not
 * start over.
 */
function standingOf(draft: Draft, service: Service, slot: Position): number {
  const serving = tasksAt(slot).filter((task) => draft.facts.isSettled(task));
  const proven = serving.filter((task) => hasProven(draft, service, task));
  if (proven.length === 0) return serving.length === 0 ? 0 : 1;
  return slot.staying.some((task) => proven.includes(task)) ? 3 : 2;
}

/** A replica is as old as its oldest task, so an update does not make it younger. */
function createdMs(slot: Position): number {
  return Math.min(...tasksAt(slot).map((task) => task.createdAtMs));
}

function tasksAt({ staying, leaving }: Position): readonly Task[] {
  return [...staying, ...leaving.map(({ task }) => task)];
}
