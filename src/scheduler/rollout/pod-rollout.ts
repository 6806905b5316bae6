// Plans the rollouts of sandboxed services. Slots, placement and takeover are those of any service.
// What differs is which slot goes next, and that failures never end a rollout.

import type { ServiceKey } from "../../lib/index.ts";
import { stopPrefixes } from "../../model/reasons/legacy/state.ts";
import { hasStableNames, rolloutLimits } from "../../model/spec/pods/pod-update.ts";
import type { Service, Task } from "../../model/state/index.ts";
import { explainWaitingForStop } from "../explain/pending.ts";
import { fillSlot } from "../fill-slots.ts";
import { blocksSuccessor } from "../placement/previous-writers.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { prepareSlots } from "../replicas.ts";
import { isUpToDate } from "../scheduler-view.ts";
import type { SlotState } from "../slots.ts";
import { planOrdinals } from "./ordinals.ts";
import {
  atRevision,
  isAvailable,
  isRestorable,
  keepFilled,
  outdatedPod,
  stopForUpdate,
} from "./pod-slots.ts";
import { stopRedundantTasks } from "./rollout.ts";

export function planPods(draft: PlanDraft, key: ServiceKey, newest: Service): void {
  if (newest.pausedAtRevision === 0) return;
  const service = atRevision(newest, newest.pausedAtRevision);
  const plan = hasStableNames(service.spec) ? planOrdinals : planReplicas;
  const slots = plan(draft, key, service);
  if (newest.pausedAtRevision === undefined) recordProgress(draft, key, service, slots);
}

function planReplicas(draft: PlanDraft, key: ServiceKey, service: Service): readonly SlotState[] {
  const { view } = draft;
  const { pods, monitorMs } = service.spec.update;
  const isOutdated = (task: Task) => !isUpToDate(service, task.revision);
  if (pods?.kind === "recreate") {
    for (const task of draft.runningTasks(key).filter(isOutdated))
      if (!draft.isFull) stopForUpdate(draft, service, task);
  } else if (pods?.kind === "rolling" && service.spec.mode.kind === "replicated") {
    // A slot has room for one successor, so an outdated pod cannot also start its own replacement.
    for (const task of draft.runningTasks(key).filter(isOutdated)) {
      if (view.isLost(task) || view.node(task.nodeId)?.node.eligibility === "drain")
        draft.stop(task, stopPrefixes.displaced);
    }
  }
  const slots = prepareSlots(draft, key, service)
    // A node that is down gets its pod when it returns, and does not hold up the others.
    .filter(({ only }) => !only || !view.isDown(only))
    .map((slot) => stopRedundantTasks(draft, service, slot, () => monitorMs));
  const barrier =
    pods?.kind === "recreate" &&
    draft
      .tasksOf(key)
      .find((task) => isOutdated(task) && !view.hasEnded(task) && !view.isLost(task));
  if (barrier) {
    for (const slot of slots.filter(({ staying }) => staying.length === 0))
      draft.explain(explainWaitingForStop(slot, view.nodeNameOf(barrier)));
  } else if (pods?.kind === "rolling") rollSlots(draft, service, slots);
  else for (const slot of slots) keepFilled(draft, service, slot, slots);
  return slots;
}

/** A slot that the rollout has yet to finish. Its `old` pod may be a disrupted one. */
type DueSlot = { readonly slot: SlotState; readonly old: Task; readonly isUp: boolean };

/**
 * Stops old pods within `maxUnavailable`, and starts new ones beside others within `maxSurge`. A
 * disrupted old pod that the rollout could not have stopped is restored. Otherwise each deletion or
 * node failure would advance a rollout whose new pods never work.
 */
function rollSlots(draft: PlanDraft, service: Service, slots: readonly SlotState[]): void {
  const due: DueSlot[] = [];
  const updated: SlotState[] = [];
  for (const slot of slots) {
    const old = outdatedPod(slot) ?? findDisruptedPod(draft, service, slot);
    if (old === undefined) updated.push(slot);
    else due.push({ slot, old, isUp: old.desired === "running" && draft.view.isReady(old) });
  }
  for (const slot of updated) keepFilled(draft, service, slot, slots);
  if (due.length === 0) return;

  // Pods that do not serve go first, which costs no availability.
  due.sort(
    (a, b) => Number(a.isUp) - Number(b.isUp) || a.slot.staying.length - b.slot.staying.length,
  );
  const limits = rolloutLimits(service.spec, slots.length);
  const { maxSurge, maxUnavailable } = due.some(({ old }) =>
    blocksSuccessor(draft.view, service, old),
  )
    ? { maxSurge: 0, maxUnavailable: Math.max(1, limits.maxUnavailable) }
    : limits;
  const spare =
    maxUnavailable - updated.filter((slot) => !isAvailable(draft, service, slot)).length;
  const mayAdvance = service.pausedAtRevision === undefined;
  for (const { slot, old } of due.splice(0, mayAdvance ? Math.max(0, spare) : 0)) {
    if (draft.isFull) return;
    if (old.desired === "running") stopForUpdate(draft, service, old);
    keepFilled(draft, service, { ...slot, leaving: [] }, slots);
  }

  const waiting = due.filter(({ slot }) => slot.staying.length === 0);
  const surge = mayAdvance ? maxSurge - (due.length - waiting.length) : 0;
  for (const { slot } of waiting.slice(0, Math.max(0, surge)))
    if (!draft.isFull) fillSlot(draft, service, slot, slots);

  for (const { slot, old } of due) {
    const fits = slot.staying.length === 0 || surge >= 0;
    if (old.desired === "stopped" && fits && !draft.isFull)
      fillSlot(draft, atRevision(service, old.revision), slot, slots);
  }
}

/** The pod of the last completed revision that a slot has lost to something other than the rollout. */
function findDisruptedPod(draft: PlanDraft, service: Service, slot: SlotState): Task | undefined {
  if (slot.only !== undefined || slot.leaving.length > 0) return undefined;
  const pod = draft
    .stoppedTasks(slot.service)
    .find((task) => task.slot === slot.slot && isRestorable(service, task));
  return pod && !isAvailable(draft, service, slot) ? pod : undefined;
}

/** Commits a rollout's completion, and whether it has passed its progress deadline. */
function recordProgress(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
  slots: readonly SlotState[],
): void {
  const { progress, revision, spec, updatedAtMs } = service;
  const recorded = progress?.revision === revision ? progress.state : "progressing";
  if (recorded === "complete" || draft.changedServices.has(key)) return;
  const { view } = draft;
  const { pods, monitorMs } = spec.update;
  const readyAtMs = slots.map(({ staying: [pod], leaving }) =>
    pod && leaving.length === 0 ? view.readySinceMs(pod) : undefined,
  );
  const completeAtMs = Math.max(...readyAtMs.map((atMs = Infinity) => atMs + monitorMs));
  const stalledAtMs =
    Math.max(updatedAtMs, ...readyAtMs.map((atMs = 0) => atMs)) +
    (pods?.progressDeadlineMs ?? Infinity);
  const unfinished = view.hasPassed(stalledAtMs) ? "stalled" : "progressing";
  const state = view.hasPassed(completeAtMs) ? "complete" : unfinished;
  if (state !== recorded) draft.setRollout(key, "normal", { progress: state });
  for (const atMs of [completeAtMs, stalledAtMs]) if (atMs < Infinity) draft.wakeAt(atMs);
}
