// The scheduler's side of failover: waiting out fencing leases, and keeping originals for
// `keep-original`.

import { leaseMs } from "../model/spec/index.ts";
import type { Service, Task } from "../model/state/index.ts";
import type { Draft } from "./draft.ts";
import type { LeavingCause, Position } from "./positions.ts";

/** Whether a slot of the service must never run two tasks, even during a partition. */
export function isFenced({ spec }: Service): boolean {
  return leaseMs(spec) !== undefined;
}

/**
 * Whether a stopped fenced task may still be running unobserved. Its node has stopped it once a
 * lease period has passed since the stop was committed.
 */
export function mayRunUnseen(draft: Draft, { spec }: Service, task: Task): boolean {
  const lease = leaseMs(spec);
  const node = draft.facts.nodes.get(task.nodeId);
  // Removing a node asserts that it is down.
  if (lease === undefined || node === undefined) return false;
  if (node.status === "alive") {
    const { report } = node;
    // Only the engine can confirm that the task has exited.
    if (report?.isEngineSilent === true) return true;
    const hasHeard = (report?.appliedIndex ?? 0) >= (task.stoppedAtIndex ?? Infinity);
    const phase = draft.facts.status(task)?.phase;
    return !hasHeard || (phase !== undefined && phase !== "completed" && phase !== "failed");
  }
  const leftMs = lease - draft.facts.stoppedForMs(task);
  draft.wakeAt(draft.facts.now + leftMs);
  return leftMs > 0;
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
export function originalAt(
  draft: Draft,
  service: Service,
  { service: key, slot }: Pick<Position, "service" | "slot">,
): Task | undefined {
  return draft
    .runningOf(key)
    .filter((task) => task.slot === slot && draft.facts.isLost(task))
    .find((task) => mayReturn(service, task, "lost"));
}
