// The scheduler's side of failover: waiting out fencing leases, and keeping originals for
// `keep-original`.

import { type ServiceKey, splitServiceKey } from "../lib/index.ts";
import { leaseMs } from "../model/spec/index.ts";
import { hasStableNames } from "../model/spec/pods/pod-update.ts";
import type { Service, Task } from "../model/state/index.ts";
import { identifyPod, podIdentity } from "../model/state/objects/pod-identity.ts";
import { stoppedTasks } from "../model/state/task-indexes.ts";
import type { PlanDraft } from "./plan-draft.ts";
import type { LeavingCause, SlotState } from "./slots.ts";

/** Whether a slot of the service must never run two tasks, even during a partition. */
export function isFenced({ spec }: Service): boolean {
  return leaseMs(spec) !== undefined;
}

/**
 * Whether a stopped fenced task may still be running unobserved. Its node has stopped it once a
 * lease period has passed since the stop was committed.
 */
export function mayRunUnobserved(draft: PlanDraft, { spec }: Service, task: Task): boolean {
  const lease = leaseMs(spec);
  const node = draft.view.node(task.nodeId);
  // Removing a node asserts that it is down.
  if (lease === undefined || node === undefined) return false;
  if (node.status === "alive") {
    const report = draft.view.report(task.nodeId);
    // Only the engine can confirm that the task has exited.
    if (report?.isEngineSilent === true) return true;
    const hasAppliedStop = (report?.appliedIndex ?? 0) >= (task.stoppedAtIndex ?? Infinity);
    const phase = draft.view.status(task)?.phase;
    return !hasAppliedStop || (phase !== undefined && phase !== "completed" && phase !== "failed");
  }
  const remainingMs = lease - draft.view.stoppedForMs(task);
  draft.wakeAt(draft.view.now + remainingMs);
  return remainingMs > 0;
}

/** Stops the lost tasks that write to shared storage under a lease, which then starts to run out. */
export function revokeClaimLeases(draft: PlanDraft, key: ServiceKey): void {
  for (const task of draft.runningTasks(key))
    if (task.claimLeaseMs && draft.view.isLost(task)) draft.stopLost(task);
}

/** Requests a pass for when a stopped task's lease on shared storage ends. */
export function awaitClaimLeases(draft: PlanDraft, key: ServiceKey): void {
  for (const task of draft.stoppedTasks(key))
    if (task.claimLeaseMs)
      draft.wakeAt(draft.view.now + task.claimLeaseMs - draft.view.stoppedForMs(task));
}

/** Whether a lost task keeps its slot in case its node reconnects. */
export function mayReturn({ spec }: Service, task: Task, cause: LeavingCause): boolean {
  return (
    cause === "lost" && spec.failover?.reconnect === "keep-original" && task.desired === "running"
  );
}

/**
 * Finds a slot's lost task that may return with its node. Other tasks in the slot are temporary.
 */
export function findLostOriginal(
  draft: PlanDraft,
  service: Service,
  { service: key, slot }: Pick<SlotState, "service" | "slot">,
): Task | undefined {
  return draft
    .runningTasks(key)
    .filter((task) => task.slot === slot && draft.view.isLost(task))
    .find((task) => mayReturn(service, task, "lost"));
}

/** The name that every pod of a slot has. Undefined if each has its own. */
export function stableName(spec: Service["spec"], slot: number): string | undefined {
  const { sandbox } = spec.template;
  return sandbox && hasStableNames(spec)
    ? identifyPod(spec, sandbox, { id: "", slot }).name
    : undefined;
}

/**
 * Finds a stopped pod that has a slot's name and may still run, even one of a removed service. Only
 * its node's confirmation, the node's removal, a forced deletion or a failover of its volumes frees
 * the name.
 */
export function findNamesake(
  draft: PlanDraft,
  { spec }: Service,
  slot: SlotState,
): Task | undefined {
  const name = stableName(spec, slot.slot);
  if (name === undefined) return undefined;
  const { view } = draft;
  return [...draft.stoppedTasks(slot.service), ...stoppedTasks(view.state).values()].find(
    (task) =>
      splitServiceKey(task.service).namespace === spec.namespace &&
      !view.hasEnded(task) &&
      podIdentity(view.state, task)?.name === name,
  );
}
