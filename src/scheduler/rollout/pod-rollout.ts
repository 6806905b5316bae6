// Plans the rollouts of sandboxed services. Slots, placement and takeover are those of any service.
// What differs is which slot goes next, and that failures never end a rollout.

import type { ServiceKey } from "../../lib/index.ts";
import { hasStableNames, rolloutLimits } from "../../model/spec/pods/pod-update.ts";
import { atRevision } from "../../model/state/at-revision.ts";
import { type Service, serviceKeyOf, type Task } from "../../model/state/index.ts";
import { explainWaitingForStop, type PendingReplica } from "../explain/pending.ts";
import { hasFailedToServe } from "../failures.ts";
import { fillSlot } from "../fill-slots.ts";
import { blocksSuccessor } from "../placement/previous-writers.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { prepareSlots } from "../replicas.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { type SlotState, tasksAt } from "../slots.ts";
import { planOrdinals } from "./ordinals.ts";
import { isAvailable, keepFilled, outdatedPod, stopForUpdate } from "./pod-slots.ts";
import { withdrawRefusedPods } from "./refused-pods.ts";
import { stopRedundantTasks } from "./rollout.ts";
import { findStopBlocker, mayStopFirst } from "./stop-first.ts";

export function planPods(draft: PlanDraft, key: ServiceKey, newest: Service): void {
  if (newest.pausedAtRevision === 0) return;
  const service = atRevision(newest, newest.pausedAtRevision);
  withdrawRefusedPods(draft, service);
  const plan = hasStableNames(service.spec) ? planOrdinals : planReplicas;
  const slots = plan(draft, key, service);
  if (newest.pausedAtRevision === undefined) recordProgress(draft, key, service, slots);
}

function planReplicas(draft: PlanDraft, key: ServiceKey, service: Service): readonly SlotState[] {
  const { view } = draft;
  const { pods, monitorMs } = service.spec.update;
  const slots = prepareSlots(draft, key, service)
    // A node that is down gets its pod when it returns, and does not hold up the others.
    .filter(({ only }) => !only || !view.isDown(only))
    .map((slot) => stopRedundantTasks(draft, service, slot, () => monitorMs));
  if (pods?.kind === "recreate") recreateSlots(draft, service, slots);
  else if (pods?.kind === "rolling") rollSlots(draft, service, slots);
  else for (const slot of slots) keepFilled(draft, service, slot, slots);
  return slots;
}

/** Stops all old pods together, and starts the new ones once they have exited. */
function recreateSlots(draft: PlanDraft, service: Service, slots: readonly SlotState[]): void {
  const { view } = draft;
  const key = serviceKeyOf(service.spec);
  const isOutdated = (task: Task) => !isUpToDate(service, task.revision);
  const old = draft.runningTasks(key).filter(isOutdated);
  const due = slots.filter((slot) => tasksAt(slot).some(isOutdated));
  const reachable = due.filter((slot) => !tasksAt(slot).every((pod) => view.isDown(pod.nodeId)));
  const checked = reachable.length > 0 ? reachable : due;
  if (!checked.every((slot) => mayStopFirst(draft, service, slot, slots))) {
    const held = atRevision(service, old[0]?.revision);
    for (const slot of slots) keepFilled(draft, held, slot, slots);
    return;
  }
  for (const task of old) if (!draft.isFull) stopForUpdate(draft, service, task);
  if (old.length > 0) return;

  const barrier = draft
    .tasksOf(key)
    .find((task) => isOutdated(task) && !view.hasEnded(task) && !view.isLost(task));
  for (const slot of slots) {
    // If the first slot has fallen back to an old revision, the others follow in the next plan.
    if (draft.runningTasks(key).some(isOutdated)) return;
    if (barrier === undefined) keepFilled(draft, service, slot, slots);
    else if (slot.staying.length === 0)
      draft.explain(explainWaitingForStop(slot, view.nodeNameOf(barrier)));
  }
}

/** A slot that the rollout has yet to finish. */
type DueSlot = { readonly slot: SlotState; readonly old: Task; readonly isUp: boolean };

/** Stops old pods within `maxUnavailable`, and starts new ones beside others within `maxSurge`. */
function rollSlots(draft: PlanDraft, service: Service, slots: readonly SlotState[]): void {
  const due: DueSlot[] = [];
  const others: SlotState[] = [];
  for (const slot of slots) {
    const old = outdatedPod(slot);
    if (old === undefined) others.push(slot);
    else due.push({ slot, old, isUp: draft.view.isReady(old) });
  }
  for (const slot of others) keepFilled(draft, service, slot, slots);
  if (due.length === 0 || service.pausedAtRevision !== undefined) return;

  // Pods that do not serve go first, which costs no availability. Of those, the pods of a later
  // revision are the less likely to recover.
  due.sort(
    (a, b) =>
      Number(a.isUp) - Number(b.isUp) ||
      b.old.revision - a.old.revision ||
      a.slot.staying.length - b.slot.staying.length,
  );
  const limits = rolloutLimits(service.spec, slots.length);
  const { maxSurge, maxUnavailable } = due.some(({ old }) =>
    blocksSuccessor(draft.view, service, old),
  )
    ? { maxSurge: 0, maxUnavailable: Math.max(1, limits.maxUnavailable) }
    : limits;
  const spare = maxUnavailable - others.filter((slot) => !isAvailable(draft, service, slot)).length;
  const held = new Map<SlotState, PendingReplica>();
  for (const { slot, old } of due.splice(0, Math.max(0, spare))) {
    if (draft.isFull) return;
    const blocker = findStopBlocker(draft, service, slot, slots);
    if (blocker === undefined) {
      stopForUpdate(draft, service, old);
      keepFilled(draft, service, { ...slot, leaving: [] }, slots);
    } else held.set(slot, blocker);
  }

  const remaining = [...due.map(({ slot }) => slot), ...held.keys()];
  const surged = surgeSlots(draft, service, { remaining, all: slots, maxSurge });
  for (const [slot, blocker] of held) if (!surged.includes(slot)) draft.explain(blocker);
}

type Surge = {
  /** The slots whose old pod keeps running. */
  readonly remaining: readonly SlotState[];
  readonly all: readonly SlotState[];
  readonly maxSurge: number;
};

/** Keeps `maxSurge` new pods beside old ones. Returns the slots that it tried to give one. */
function surgeSlots(
  draft: PlanDraft,
  service: Service,
  { remaining, all, maxSurge }: Surge,
): readonly SlotState[] {
  const extra = remaining.flatMap(({ staying }) => staying);
  // A scale-down lowers the limit.
  for (const pod of extra.slice(maxSurge)) {
    if (hasFailedToServe(draft, service, pod)) draft.stop(pod, { code: "duplicate" });
  }
  // The next plan counts the pods that this one has restored.
  const isRestoring = draft
    .runningTasks(serviceKeyOf(service.spec))
    .some((pod) => pod.createdAtIndex === undefined && !isUpToDate(service, pod.revision));
  if (isRestoring) return [];
  const next = remaining
    .filter(({ staying }) => staying.length === 0)
    .slice(0, Math.max(0, maxSurge - extra.length));
  for (const slot of next) if (!draft.isFull) fillSlot(draft, service, slot, all);
  return next;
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
