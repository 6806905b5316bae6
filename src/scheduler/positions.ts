// Groups a service's tasks by slot, and classifies each as staying or due for replacement.

import type { NodeId, ServiceKey } from "../lib/index.ts";
import { findUnmetConstraint, type Service, type Task } from "../model/state/index.ts";
import { restartsSince, whatIsWaitedFor } from "./dependencies.ts";
import type { Draft } from "./draft.ts";
import { type Facts, isUpToDate } from "./facts.ts";
import { isApartFromSource } from "./placement/volume-sources.ts";
import { eligibleNodes } from "./places.ts";
import { holdsOthers } from "./rollout/canary.ts";

/** Why a task must be replaced. A `lost` task is not known to be running. */
export type LeavingCause = "lost" | "drain" | "constraint" | "revision" | "dependency";

/** A slot that needs exactly one task: a replica number, or a node for a global service. */
export type Position = {
  readonly service: ServiceKey;
  readonly slot: number;
  /** The slot's node, for a global service. */
  readonly only: NodeId | undefined;
  /** The name of that node. */
  readonly nodeName?: string;
  /** Tasks that match the desired state. More than one is a duplicate. */
  readonly staying: readonly Task[];
  /** Tasks to stop once a staying task is ready. */
  readonly leaving: readonly { readonly task: Task; readonly cause: LeavingCause }[];
};

/** The slots of a replicated service that have a task that should run, in order. */
export function occupiedSlots(
  draft: Draft,
  key: ServiceKey,
  service: Service,
): readonly Position[] {
  const sinceIndex = restartsSince(draft, service);
  const bySlot = new Map<number, Task[]>();
  for (const task of draft.runningOf(key)) {
    bySlot.set(task.slot, [...(bySlot.get(task.slot) ?? []), task]);
  }
  const isHeld = holdsOthers(draft, key, service);
  const isWaiting = whatIsWaitedFor(draft, key, service) !== undefined;
  return [...bySlot]
    .sort(([a], [b]) => a - b)
    .map(([slot, tasks]) => {
      const place = { service: key, slot, only: undefined };
      // The successor then has the old revision, and must stay until the move is complete.
      const isMoving = isWaiting && tasks.some((task) => misfit(draft.facts, service, task));
      const mayUpdate = !isMoving && (!isHeld || hasNewest(service, tasks));
      const causeOf = (task: Task) =>
        leavingCause(draft.facts, service, { task, mayUpdate, sinceIndex });
      return { ...place, ...sortOut(tasks, causeOf) };
    });
}

/**
 * Returns one slot per eligible node of a global service. A failed node keeps its task: nothing
 * replaces it, so it simply continues when the node returns.
 */
export function globalPositions(
  draft: Draft,
  key: ServiceKey,
  service: Service,
): readonly Position[] {
  const running = draft.runningOf(key);
  const sinceIndex = restartsSince(draft, service);
  const isHeld = holdsOthers(draft, key, service);
  return eligibleNodes(draft.facts, service).map(({ node }) => {
    const place = { service: key, slot: 1, only: node.id, nodeName: node.name };
    const tasks = running.filter((task) => task.nodeId === node.id);
    const mayUpdate = !isHeld || hasNewest(service, tasks);
    const causeOf = (task: Task) => revisionCause(service, { task, mayUpdate, sinceIndex });
    return { ...place, ...sortOut(tasks, causeOf) };
  });
}

function sortOut(
  tasks: readonly Task[],
  causeOf: (task: Task) => LeavingCause | undefined,
): Pick<Position, "staying" | "leaving"> {
  const staying: Task[] = [];
  const leaving: { readonly task: Task; readonly cause: LeavingCause }[] = [];
  for (const task of tasks) {
    const cause = causeOf(task);
    if (cause === undefined) staying.push(task);
    else leaving.push({ task, cause });
  }
  return { staying, leaving };
}

type Placed = {
  readonly task: Task;
  /** Whether the slot already has the newest revision or may get it. */
  readonly mayUpdate: boolean;
  /** Tasks created before this log index must be recreated. */
  readonly sinceIndex: number;
};

function hasNewest(service: Service, tasks: readonly Task[]): boolean {
  return tasks.some((task) => isUpToDate(service, task.revision));
}

function leavingCause(facts: Facts, service: Service, placed: Placed): LeavingCause | undefined {
  const { task } = placed;
  if (facts.isLost(task)) return "lost";
  const cause = misfit(facts, service, task) ?? revisionCause(service, placed);
  return cause ?? (isApartFromSource(facts, service, task) ? "dependency" : undefined);
}

/** Returns why a task cannot stay on its node, if it cannot. */
function misfit(facts: Facts, { spec }: Service, task: Task): LeavingCause | undefined {
  const node = facts.nodes.get(task.nodeId);
  if (node?.node.eligibility === "drain") return "drain";
  return node !== undefined && findUnmetConstraint(spec, node) !== undefined
    ? "constraint"
    : undefined;
}

/**
 * A paused rollout replaces nothing, and a canary leaves the other slots alone. A task without a
 * creation index, from an older daemon or from this plan, is not restarted for a dependency.
 */
function revisionCause(
  service: Service,
  { task, mayUpdate, sinceIndex }: Placed,
): LeavingCause | undefined {
  if (service.rollout === "paused") return undefined;
  if (!isUpToDate(service, task.revision)) return mayUpdate ? "revision" : undefined;
  return (task.createdAtIndex ?? sinceIndex) < sinceIndex ? "dependency" : undefined;
}
