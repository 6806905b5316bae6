// Applies an edit of one pod, and forgets the edits of tasks that are gone.

import { splitServiceKey, type TaskId } from "../../../lib/index.ts";
import { deriveFromMap } from "../../../lib/map-index.ts";
import { diffMaps, editMap, withEntry } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { PodEdit, PodEdits } from "../objects/pod-edits.ts";
import { podVersion } from "../objects/pod-identity.ts";
import { sameValue } from "../same-value.ts";
import type { Task } from "../task.ts";

/** Every node holds the edits in memory, and one tenant must not use up the room of all. */
const maxKibibytes = { pod: 64, namespace: 4_096, cluster: 32_768 };

const bytesByNamespace = deriveFromMap<TaskId, PodEdit, ReadonlyMap<string, number>>(
  new Map(),
  (previous, changes) => {
    const totals = editMap(previous);
    const add = (namespace: string, bytes: number) => {
      const total = (totals.get(namespace) ?? 0) + bytes;
      if (total === 0) totals.delete(namespace);
      else totals.set(namespace, total);
    };
    for (const { before, after } of changes) {
      if (before) add(before.namespace, -before.bytes);
      if (after) add(after.namespace, after.bytes);
    }
    return totals.finish();
  },
);

export function editPod(state: ClusterState, command: CommandOf<"edit_pod">): ApplyResult {
  const { service, taskId, labels, annotations, managers } = command;
  const task = state.tasks.get(taskId);
  if (task?.service !== service || task.held || podVersion(state, task) !== command.basedOn) {
    const message = `Task ${taskId} of ${service} was changed concurrently. Try again.`;
    return rejected(state, "stale", message);
  }
  const edit: PodEdit = {
    namespace: splitServiceKey(service).namespace,
    version: state.index,
    annotations,
    ...(managers !== undefined && { managers }),
    bytes: JSON.stringify([labels, annotations, managers]).length,
  };
  const podEdits = withEntry(state.podEdits ?? new Map<TaskId, PodEdit>(), taskId, edit);
  const scope = findExceededScope(podEdits, edit);
  if (scope !== undefined) {
    const message = `Cannot edit task ${taskId} of ${service}: the labels and annotations that are added to pods are limited to ${maxKibibytes[scope]} KiB per ${scope}. Remove some, or keep the data in a ConfigMap.`;
    return rejected(state, "quota_exceeded", message);
  }
  const edited = editTask(task, command);
  const tasks = sameValue(task, edited) ? state.tasks : withEntry(state.tasks, taskId, edited);
  return accepted({ ...state, tasks, podEdits });
}

function editTask(task: Task, { labels, deadlineMs }: CommandOf<"edit_pod">): Task {
  const { labelOverlay: _replaced, ...rest } = task;
  return {
    ...rest,
    ...(Object.keys(labels).length > 0 && { labelOverlay: labels }),
    ...(deadlineMs !== undefined && { deadlineMs }),
  };
}

function findExceededScope(edits: PodEdits, edit: PodEdit) {
  const totals = bytesByNamespace(edits);
  const bytes = {
    pod: edit.bytes,
    namespace: totals.get(edit.namespace) ?? 0,
    cluster: totals.values().reduce((sum, total) => sum + total, 0),
  };
  const scopes = ["pod", "namespace", "cluster"] as const;
  return scopes.find((scope) => bytes[scope] > maxKibibytes[scope] * 1_024);
}

/** Runs after every command. */
export function reconcilePodEdits(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state } = applied;
  if (state.podEdits === undefined || state.tasks === before.tasks) return applied;
  const edits = editMap(state.podEdits);
  for (const { key, after } of diffMaps(before.tasks, state.tasks)) {
    if (after === undefined) edits.delete(key);
  }
  return { ...applied, state: { ...state, podEdits: edits.finish() } };
}
