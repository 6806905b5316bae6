import type { ServiceKey } from "../../../lib/index.ts";
import { editMap, withEntry } from "../../../lib/persistent-map.ts";
import { runsPerNode } from "../../spec/index.ts";
import { hasStableNames } from "../../spec/pods/pod-update.ts";
import {
  type ApplyResult,
  accepted,
  type CommandOf,
  markStopped,
  rejected,
} from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { isFinishedReplica } from "../finished-work.ts";
import { findBarePodRecord } from "../objects/bare-pod.ts";
import { applyReleaseProgress } from "../releases/apply-progress.ts";
import { groupOfVolume } from "../replication/groups.ts";
import { findUndecidedMove } from "../scheduling/moves.ts";
import { isVacating } from "../scheduling/shutdown.ts";
import { stopCodeOf } from "../stored-reasons.ts";
import type { Task, TaskStop } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { hasOutdatedLease, storageLeaseOf } from "../task-lease.ts";
import { findLocation } from "../volumes/storage.ts";
import { storageOfTask } from "../volumes/storage-mounts.ts";
import { pathsOfTask, volumesOfTask } from "../volumes/volume-uses.ts";
import { applyRunChanges, countInterruptions, withAttemptCounted } from "./apply-jobs.ts";
import { applyRolloutChange } from "./apply-rollout.ts";
import { removeServices } from "./apply-services.ts";
import { pruneTemplates } from "./prune-templates.ts";

/** Applies a scheduler plan atomically, or rejects it as stale. */
export function updateTasks(state: ClusterState, command: CommandOf<"update_tasks">): ApplyResult {
  for (const [key, version] of Object.entries(command.basedOn)) {
    const current = state.services.get(key as ServiceKey)?.version ?? 0;
    if (current !== version) {
      return rejected(state, "stale", `Service ${key} has changed since the plan was made.`);
    }
  }
  const tasks = editMap(state.tasks);
  for (const stop of command.stop) {
    const task = tasks.get(stop.id);
    if (task !== undefined) tasks.set(task.id, markStopped(task, state.index, stop));
  }
  const interrupted = command.stop
    .filter(isInterruption)
    .flatMap(({ id }) => state.tasks.get(id) ?? []);
  const services = editMap(countInterruptions(state, interrupted));
  for (const { id, result } of command.results ?? []) {
    const task = tasks.get(id);
    // The first result is final.
    if (task === undefined || task.result !== undefined) continue;
    tasks.set(id, { ...task, result });
    const service = services.get(task.service);
    if (service?.spec.batch)
      services.set(task.service, withAttemptCounted(service, task, result.outcome));
  }
  for (const id of command.forget) tasks.delete(id);
  const slots = new Map<ServiceKey, Map<number | string, Task[]>>();
  const groupRemaining = (key: ServiceKey) =>
    Map.groupBy(
      tasksOf(state, key).flatMap(({ id }) => tasks.get(id) ?? []),
      slotSelector(state, key),
    );
  for (const task of command.create) {
    if (tasks.has(task.id)) return rejected(state, "stale", `Task ${task.id} already exists.`);
    const slot = slotSelector(state, task.service)(task);
    const others = slots.getOrInsertComputed(task.service, groupRemaining).getOrInsert(slot, []);
    const problem =
      checkNewTask(task, state, others) ??
      checkMove(task, state) ??
      checkVolumeLocks(task, state) ??
      checkPrimary(task, state);
    if (problem !== undefined) return rejected(state, "stale", problem);
    tasks.set(task.id, completeNewTask(state, task));
    others.push(task);
  }
  for (const change of command.rollouts) {
    const service = services.get(change.service);
    if (service === undefined) continue;
    services.set(change.service, applyRolloutChange(service, change, state.index));
  }
  for (const { service: key, revision, atMs } of command.traffic ?? []) {
    const service = services.get(key);
    if (service === undefined || !service.templates.has(revision)) continue;
    const before = service.traffic?.revisions ?? [];
    services.set(key, { ...service, traffic: { revisions: [revision], before, sinceMs: atMs } });
  }
  if (!applyRunChanges(services, command.runs ?? [])) {
    return rejected(state, "stale", "The job run has already been started.");
  }
  const planned = { ...state, tasks: tasks.finish(), services: services.finish() };
  const released = command.releases ? applyReleaseProgress(planned, command.releases) : planned;
  if (released === undefined) return rejected(state, "stale", "The release has already ended.");
  const after = pruneTemplates(released);
  const ended = (command.remove ?? []).filter((key) => services.has(key));
  if (ended.length === 0) return accepted(after);
  return removeServices(after, { kind: "remove_services", services: ended });
}

/** Whether a stop ends an attempt that may already have done some of its work. */
function isInterruption({ reason, record }: TaskStop): boolean {
  const code = stopCodeOf({
    desired: "stopped",
    stopReason: reason,
    ...(record && { stopRecord: record }),
  });
  return code === "preempted" || code === "abandoned";
}

function completeNewTask(state: ClusterState, task: Task): Task {
  const claimLeaseMs = storageLeaseOf(state, task);
  const deadlineMs = findBarePodRecord(state, task.service)?.deadlineMs;
  return {
    ...task,
    createdAtIndex: state.index,
    ...(claimLeaseMs && { claimLeaseMs }),
    ...(deadlineMs && { deadlineMs }),
  };
}

export function recordLease(
  state: ClusterState,
  { taskId, leaseMs }: CommandOf<"record_lease">,
): ApplyResult {
  const task = state.tasks.get(taskId);
  if (task !== undefined && task.claimLeaseMs === leaseMs) return accepted(state);
  if (!task || !hasOutdatedLease(state, task) || storageLeaseOf(state, task) !== leaseMs)
    return rejected(state, "stale", `Task ${taskId} no longer needs that change of its lease.`);
  const { claimLeaseMs: _outdated, ...rest } = task;
  const changed = { ...rest, ...(leaseMs && { claimLeaseMs: leaseMs }) };
  return accepted({ ...state, tasks: withEntry(state.tasks, taskId, changed) });
}

/** Returns a function that gives a task's slot, which for a global service is its node. */
function slotSelector(state: ClusterState, key: ServiceKey): (task: Task) => number | string {
  const service = state.services.get(key);
  const isGlobal = service !== undefined && runsPerNode(service.spec.mode);
  return ({ nodeId, slot }) => (isGlobal ? nodeId : slot);
}

/**
 * Enforces at most one running task per slot and revision (per node, for a global service), since
 * two leaders may briefly both plan the same replica. The task being replaced does not conflict,
 * because it runs until its successor serves. Neither does a task on a draining node.
 */
function checkNewTask(
  task: Task,
  state: ClusterState,
  inSameSlot: readonly Task[],
): string | undefined {
  const service = state.services.get(task.service);
  if (service === undefined) return `Service ${task.service} does not exist.`;
  if (!state.nodes.has(task.nodeId)) return `Node ${task.nodeId} does not exist.`;
  if (!service.templates.has(task.revision)) return `Revision ${task.revision} does not exist.`;
  const run = service.runs?.find(({ number }) => number === task.run);
  if (run?.attempts?.succeededSlots.includes(task.slot))
    return `Slot ${task.slot} of ${task.service} has already completed.`;
  for (const other of inSameSlot) {
    if (other.run !== task.run) continue;
    // A stopped task belongs to a removed service of the same name, or to an old run.
    const hasCompleted = other.desired === "running" && other.result?.outcome === "succeeded";
    if (hasCompleted && !mayFollowCompleted(state, task, other))
      return `Slot ${task.slot} of ${task.service} has already completed.`;
    const isDuplicate =
      other.desired === "running" &&
      other.result === undefined &&
      other.revision === task.revision &&
      other.id !== task.replaces &&
      !isVacating(state.nodes.get(other.nodeId));
    const hasNamesake =
      hasStableNames(service.spec) && other.desired === "running" && !other.result;
    if (isDuplicate || hasNamesake)
      return `Slot ${task.slot} of ${task.service} already has a task.`;
  }
  return undefined;
}

/** A completed replica gets a successor in an update, or if it has to move. */
function mayFollowCompleted(state: ClusterState, task: Task, completed: Task): boolean {
  if (task.run !== undefined) return false;
  return task.revision !== completed.revision || !isFinishedReplica(state, completed);
}

/**
 * Rejects a task whose volume was locked after planning: the lock holder may already be using the
 * files.
 */
function checkVolumeLocks(task: Task, state: ClusterState): string | undefined {
  const lock = state.volumeLocks?.find(
    ({ nodes, volumes }) =>
      nodes.includes(task.nodeId) &&
      (volumes.includes(task.service) ||
        pathsOfTask(state, task).some((path) => volumes.includes(path)) ||
        volumesOfTask(state, task).some(({ volume }) => volumes.includes(volume))),
  );
  return lock && `A volume of ${task.service} is being ${lock.purpose}.`;
}

/** Rejects a task that was planned for a former primary, where it would wait forever. */
function checkPrimary(task: Task, state: ClusterState): string | undefined {
  if (state.volumeGroups === undefined) return undefined;
  const moved = storageOfTask(state, task).find((mount) => {
    const location = groupOfVolume(state, mount.name) && findLocation(state, mount, task.nodeId);
    return location !== undefined && location.nodeId !== task.nodeId;
  });
  return moved && `The volume ${moved.name} of ${task.service} has moved.`;
}

/** Allows one move at a time, however many clients rebalance. */
function checkMove({ isMove, replaces, service }: Task, state: ClusterState): string | undefined {
  if (!isMove) return undefined;
  if (findUndecidedMove(state)) return "Another task is being moved. Try again.";
  const original = replaces && state.tasks.get(replaces);
  if (original?.desired === "running") return undefined;
  return `The task of ${service} was stopped before it could be moved. Try again.`;
}
