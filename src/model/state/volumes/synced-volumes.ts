// Pins a file sync volume to a node once a task writes to it.

import { type MountSpec, mountsOf } from "../../spec/index.ts";
import { type ApplyResult, accepted, type CommandOf } from "../apply-result.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import { applyClaim } from "../fsm/apply-storage.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { findLocation } from "./storage.ts";
import { withRecords } from "./storage-changes.ts";
import { isLocalVolume, namedStorageWithoutClaims, type StorageMount } from "./storage-mounts.ts";

/** Whether the volume is not pinned yet, but a write would pin the task's replica to its node. */
export function isUnboundVolume(state: ClusterState, task: Task, volume: string): boolean {
  return findUnboundMount(state, task, volume) !== undefined;
}

/** Records a task's first write to synced files. From then on they are data and have a location. */
export function bindVolume(state: ClusterState, command: CommandOf<"bind_volume">): ApplyResult {
  const task = state.tasks.get(command.taskId);
  const mount = task && findUnboundMount(state, task, command.volume);
  if (task === undefined || mount === undefined) return accepted(state);
  const { name } = mount;
  const record = applyClaim(state, task, mount, { name, hasData: true });
  return accepted(withRecords(state, [[name, record]]));
}

/**
 * Whether a task has synced files that its successor must not use concurrently: any writable
 * directory, which it may fill only on exit, or a single file that has been written to.
 */
export function writesSyncedFiles(state: ClusterState, task: Task): boolean {
  const template = templateOf(state, task);
  const isWritten = ({ delivery, readOnly, source = "" }: MountSpec) =>
    delivery !== undefined &&
    !readOnly &&
    !(delivery.isFile && delivery.isRoaming && isUnboundVolume(state, task, source));
  return template !== undefined && mountsOf(template).some(isWritten);
}

function findUnboundMount(
  state: ClusterState,
  task: Task,
  volume: string,
): StorageMount | undefined {
  const [spec, template] = [state.services.get(task.service)?.spec, templateOf(state, task)];
  if (spec === undefined || template === undefined || !state.nodes.has(task.nodeId)) return;
  const mount = namedStorageWithoutClaims(spec, template, task.slot)
    .filter(isLocalVolume)
    .find(({ name }) => name === volume);
  if (mount === undefined || findLocation(state, mount) !== undefined) return;
  // A successor on another node has its own copy, and must not be moved away from it.
  const isSuccessor = ({ desired, slot, nodeId }: Task) =>
    desired === "running" && slot === task.slot && nodeId !== task.nodeId;
  const isReplaced = task.desired === "stopped" && tasksOf(state, task.service).some(isSuccessor);
  return isReplaced ? undefined : mount;
}
