import type { ServiceKey, TaskId } from "../../../lib/index.ts";
import { runsPerNode, type TaskTemplate } from "../../spec/index.ts";
import {
  type ApplyResult,
  accepted,
  type CommandOf,
  markStopped,
  rejected,
} from "../apply-result.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { addLegacyTaskLocations } from "../volumes/legacy-locations.ts";
import { volumesOfTask } from "../volumes/volume-uses.ts";
import { applyRunChanges } from "./apply-jobs.ts";
import { retainedRevisions } from "./apply-rollback.ts";
import { applyRolloutChange } from "./apply-rollout.ts";
import { removeServices } from "./apply-services.ts";
import { clusterVersionOf, discoveryMinVersion, storageMinVersion } from "./cluster-version.ts";

/** Applies a scheduler plan atomically, or rejects it as stale. */
export function updateTasks(state: ClusterState, command: CommandOf<"update_tasks">): ApplyResult {
  for (const [key, version] of Object.entries(command.basedOn)) {
    const current = state.services.get(key as ServiceKey)?.version ?? 0;
    if (current !== version) {
      return rejected(state, "stale", `Service ${key} has changed since the plan was made.`);
    }
  }
  const tasks = new Map<TaskId, Task>(state.tasks);
  for (const { id, reason } of command.stop) {
    const task = tasks.get(id);
    if (task !== undefined) tasks.set(id, markStopped(task, state.index, reason));
  }
  for (const { id, result } of command.results ?? []) {
    const task = tasks.get(id);
    // The first result is final.
    if (task !== undefined && task.result === undefined) tasks.set(id, { ...task, result });
  }
  for (const id of command.forget) tasks.delete(id);
  // A plan creates many tasks of few services, so index those services' tasks once.
  const siblings = tasksByService(tasks, new Set(command.create.map(({ service }) => service)));
  for (const task of command.create) {
    if (tasks.has(task.id)) return rejected(state, "stale", `Task ${task.id} already exists.`);
    const others = siblings.get(task.service) ?? [];
    const problem = checkNewTask(task, state, others) ?? checkVolumeLocks(task, state);
    if (problem !== undefined) return rejected(state, "stale", problem);
    tasks.set(task.id, { ...task, createdAtIndex: state.index });
    others.push(task);
  }
  const volumeHomes = updateLegacyLocations(state, command.create);
  const services = new Map<ServiceKey, Service>(state.services);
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
  if (!applyRunChanges(state, services, command.runs ?? [])) {
    return rejected(state, "stale", "The job run has already been started.");
  }
  const kept = pruneTemplates(services, tasks);
  const after = { ...state, tasks, services: kept, volumeHomes };
  const ended = (command.remove ?? []).filter((key) => kept.has(key));
  if (ended.length === 0) return accepted(after);
  return removeServices(after, { kind: "remove_services", services: ended });
}

function updateLegacyLocations(
  state: ClusterState,
  created: readonly Task[],
): ClusterState["volumeHomes"] {
  if (clusterVersionOf(state) >= storageMinVersion) return state.volumeHomes;
  return addLegacyTaskLocations(state, created, {
    expandsNames: clusterVersionOf(state) >= discoveryMinVersion,
  });
}

function tasksByService(
  tasks: ReadonlyMap<TaskId, Task>,
  keys: ReadonlySet<ServiceKey>,
): Map<ServiceKey, Task[]> {
  const groups = new Map([...keys].map((key): [ServiceKey, Task[]] => [key, []]));
  for (const task of tasks.values()) groups.get(task.service)?.push(task);
  return groups;
}

/**
 * Enforces at most one running task per slot and revision (per node, for a global service), since
 * two leaders may briefly both plan the same replica. The task being replaced does not conflict,
 * because it runs until its successor serves. Neither does a task on a draining node.
 */
function checkNewTask(
  task: Task,
  state: ClusterState,
  siblings: readonly Task[],
): string | undefined {
  const service = state.services.get(task.service);
  if (service === undefined) return `Service ${task.service} does not exist.`;
  if (!state.nodes.has(task.nodeId)) return `Node ${task.nodeId} does not exist.`;
  if (!service.templates.has(task.revision)) return `Revision ${task.revision} does not exist.`;
  const isGlobal = runsPerNode(service.spec.mode);
  for (const other of siblings) {
    const isSameSlot = isGlobal ? other.nodeId === task.nodeId : other.slot === task.slot;
    if (!isSameSlot || other.run !== task.run) continue;
    // A stopped task belongs to a removed service of the same name, or to an old run.
    if (other.desired === "running" && other.result?.outcome === "succeeded") {
      return `Slot ${task.slot} of ${task.service} has already completed.`;
    }
    const isDuplicate =
      other.desired === "running" &&
      other.result === undefined &&
      other.revision === task.revision &&
      other.id !== task.replaces &&
      state.nodes.get(other.nodeId)?.eligibility !== "drain";
    if (isDuplicate) return `Slot ${task.slot} of ${task.service} already has a task.`;
  }
  return undefined;
}

/**
 * Rejects a task whose volume was locked after planning: the lock holder may already be using the
 * files.
 */
function checkVolumeLocks(task: Task, state: ClusterState): string | undefined {
  if (clusterVersionOf(state) < storageMinVersion) return undefined;
  const lock = state.volumeLocks?.find(
    ({ nodes, volumes }) =>
      nodes.includes(task.nodeId) &&
      (volumes.includes(task.service) ||
        volumesOfTask(state, task).some(({ volume }) => volumes.includes(volume))),
  );
  return lock && `A volume of ${task.service} is being ${lock.purpose}.`;
}

/** Keeps only the templates of rollback targets, existing tasks and active runs. */
function pruneTemplates(
  services: ReadonlyMap<ServiceKey, Service>,
  tasks: ReadonlyMap<TaskId, Task>,
): ReadonlyMap<ServiceKey, Service> {
  const used = new Map<ServiceKey, Set<number>>();
  for (const task of tasks.values()) {
    const revisions = used.get(task.service) ?? new Set();
    used.set(task.service, revisions.add(task.revision));
  }
  const result = new Map<ServiceKey, Service>();
  for (const [key, service] of services) {
    const running = (service.runs ?? []).flatMap(({ state: run, revision }) =>
      run === "active" ? [revision] : [],
    );
    const kept = new Set([...retainedRevisions(service), ...running, ...(used.get(key) ?? [])]);
    const keepsAll = [...service.templates.keys()].every((revision) => kept.has(revision));
    if (keepsAll) {
      result.set(key, service);
      continue;
    }
    const templates = new Map<number, TaskTemplate>();
    for (const [revision, template] of service.templates) {
      if (kept.has(revision)) templates.set(revision, template);
    }
    result.set(key, { ...service, templates });
  }
  return result;
}
