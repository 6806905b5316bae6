import type { ServiceKey } from "../../lib/index.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import { isJobMode, runsPerNode } from "../../model/spec/index.ts";
import {
  type ClusterState,
  inCreationOrder,
  nodeName,
  type Service,
  sameValue,
  type Task,
  tasksOf,
} from "../../model/state/index.ts";
import { stopFailureOf } from "../../model/state/stored-reasons.ts";
import {
  type ClusterEvent,
  createEvent,
  type EventDraft,
  serviceObject,
  taskObject,
} from "./event.ts";
import { type EventSelection, matchesEventSelection } from "./selection.ts";
import type { StateTransition } from "./state-transition.ts";

/** Derives the task events of a committed entry, quoting the scheduler's reasons. */
export function taskEvents({ before, after }: StateTransition): readonly EventDraft[] {
  if (before.tasks === after.tasks) return [];
  const created: Task[] = [];
  const drafts: EventDraft[] = [];
  const touched = new Set<ServiceKey>();
  const changes = diffMaps(before.tasks, after.tasks);
  for (const { before: previous, after: task } of changes) {
    if (task === undefined) continue;
    if (previous === undefined) created.push(task);
    else if (previous.desired === "running" && task.desired === "stopped") {
      drafts.push(stoppingDraft(after, task, task.stopReason ?? ""));
    }
  }
  for (const { before: task, after: next } of changes) {
    if (task === undefined || next !== undefined) continue;
    touched.add(task.service);
    // Removing a node deletes its tasks.
    if (task.desired === "running" && task.result === undefined) {
      drafts.push(stoppingDraft(before, task, "Its node was removed."));
    }
  }
  const predecessors = findPredecessors(after, created);
  for (const task of created)
    drafts.push(placementDraft(after, task, predecessors.get(slotKey(task))));
  return [...drafts, ...rolledOutEvents(before, after, touched)];
}

function stoppingDraft(state: ClusterState, task: Task, message: string): EventDraft {
  const failure = stopFailureOf(task);
  return { reason: "Stopping", ...taskFields(state, task), message, ...(failure && { failure }) };
}

function placementDraft(
  state: ClusterState,
  task: Task,
  predecessor: Task | undefined,
): EventDraft {
  const reasons = [task.reason, task.placement].filter((text) => text !== undefined && text !== "");
  const moved = predecessor !== undefined && isMove(state, predecessor, task);
  const route = moved
    ? [`From ${nodeName(state, predecessor.nodeId)} to ${nodeName(state, task.nodeId)}.`]
    : [];
  const message = [...route, ...reasons].join(" ");
  return { reason: moved ? "Moved" : "Placed", ...taskFields(state, task), message };
}

/**
 * Reconstructs a task's placement event from the task. Undefined if `selection` does not match it.
 */
export function reconstructPlacedEvent(
  state: ClusterState,
  task: Task,
  selection: EventSelection,
): ClusterEvent | undefined {
  const draft = placementDraft(state, task, undefined);
  const position = { index: task.createdAtIndex ?? 0, timeMs: task.createdAtMs, sequence: 0 };
  const event = createEvent(draft, { by: "log", ...position });
  return matchesEventSelection(event, selection) ? event : undefined;
}

function taskFields(state: ClusterState, task: Task) {
  const node = nodeName(state, task.nodeId);
  return { object: taskObject(state, task), node, revision: task.revision };
}

function slotKey({ service, slot, run }: Task): string {
  return `${service}.${slot}.${run ?? ""}`;
}

/** Finds the newest earlier task in each slot that got a new one. */
function findPredecessors(
  state: ClusterState,
  created: readonly Task[],
): ReadonlyMap<string, Task | undefined> {
  const found = new Map<string, Task | undefined>(
    created.map((task) => [slotKey(task), undefined]),
  );
  if (found.size === 0) return found;
  const isNew = new Set(created.map(({ id }) => id));
  const siblings = [...new Set(created.map(({ service }) => service))].flatMap((key) =>
    tasksOf(state, key),
  );
  for (const task of inCreationOrder(state, siblings)) {
    const position = slotKey(task);
    if (!found.has(position) || isNew.has(task.id)) continue;
    const previous = found.get(position);
    if (previous === undefined || createdAt(previous) <= createdAt(task)) found.set(position, task);
  }
  return found;
}

function createdAt({ createdAtIndex = 0 }: Task): number {
  return createdAtIndex;
}

/** Whether a task replaces one on another node, rather than adding a replica. */
function isMove(state: ClusterState, before: Task, task: Task): boolean {
  const service = state.services.get(task.service);
  if (service === undefined || runsPerNode(service.spec.mode)) return false;
  if (before.nodeId === task.nodeId || before.revision !== task.revision) return false;
  if (before.desired === "running") return true;
  // A task that was stopped before the service's last change was scaled down.
  return (before.stoppedAtIndex ?? 0) >= service.version;
}

/**
 * Detects finished rollouts. The scheduler keeps an outdated task until the new ones are stable, so
 * deleting the last one marks the end.
 */
function rolledOutEvents(
  before: ClusterState,
  after: ClusterState,
  touched: ReadonlySet<ServiceKey>,
): readonly EventDraft[] {
  return [...touched].flatMap((key): EventDraft[] => {
    const service = after.services.get(key);
    if (service === undefined || isJobMode(service.spec.mode)) return [];
    const tasks = tasksOf(after, key);
    const wasInProgress = tasksOf(before, key).some((task) => isOutdated(service, task));
    if (!wasInProgress || tasks.some((task) => isOutdated(service, task))) return [];
    const { revision, rollout } = service;
    const running = tasks.filter(({ desired }) => desired === "running").length;
    if (running === 0 || rollout === "paused") return [];
    const message = `All tasks (${running}) are at revision ${revision} and serving.`;
    return [{ reason: "RolledOut", object: serviceObject(key), revision, message }];
  });
}

/** After a rollback, tasks that already have the restored template are up to date. */
function isOutdated({ revision, templates, spec }: Service, task: Task): boolean {
  return task.revision !== revision && !sameValue(templates.get(task.revision), spec.template);
}
