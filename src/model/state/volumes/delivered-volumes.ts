import { type MountSpec, mountsOf } from "../../spec/index.ts";
import { type Applied, accepted, type CommandOf } from "../applied.ts";
import { type ClusterState, tasksOf, templateOf } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { boundVolumes, withHomes } from "./volume-homes.ts";

/** Whether a write to this volume would tie the task's replica to its node, and none has yet. */
export function isRoaming(state: ClusterState, task: Task, volume: string): boolean {
  return homelessKey(state, task, volume) !== undefined;
}

/** A task has written to delivered files: from now on they are data, and have a home. */
export function bindVolume(state: ClusterState, command: CommandOf<"bind_volume">): Applied {
  const task = state.tasks.get(command.taskId);
  const key = task && homelessKey(state, task, command.volume);
  if (task === undefined || key === undefined) return accepted(state);
  return accepted({ ...state, volumeHomes: withHomes(state.volumeHomes, [[key, task.nodeId]]) });
}

/**
 * Whether a task has delivered files that its successor must not use beside it: any writable
 * directory, which it may fill only as it ends, and a single file unless that is only ever read.
 */
export function writesDeliveries(state: ClusterState, task: Task): boolean {
  const template = templateOf(state, task);
  const isWritten = ({ delivery, readOnly, source = "" }: MountSpec) =>
    delivery !== undefined &&
    !readOnly &&
    !(delivery.isFile && delivery.isRoaming && isRoaming(state, task, source));
  return template !== undefined && mountsOf(template).some(isWritten);
}

function homelessKey(state: ClusterState, task: Task, volume: string): string | undefined {
  const [spec, template] = [state.services.get(task.service)?.spec, templateOf(state, task)];
  if (spec === undefined || template === undefined || !state.nodes.has(task.nodeId)) return;
  const key = boundVolumes(spec, template, task.slot).find((each) => each.volume === volume)?.key;
  if (key === undefined || state.volumeHomes.has(key)) return;
  // A successor elsewhere goes on with its own copy, and must not be taken away from that.
  const isSuccessor = ({ desired, slot, nodeId }: Task) =>
    desired === "running" && slot === task.slot && nodeId !== task.nodeId;
  const isReplaced = task.desired === "stopped" && tasksOf(state, task.service).some(isSuccessor);
  return isReplaced ? undefined : key;
}
