// Finds the starts of a database for which its node has to check the files first.

import type { TaskId } from "../../../lib/index.ts";
import { isImageForced } from "../../spec/overrides.ts";
import { isExemptFromUpdate } from "../../spec/pods/pod-update.ts";
import type { ServiceSpec, TaskTemplate } from "../../spec/service-spec.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import type { DataCheck } from "../observations.ts";
import type { Task } from "../task.ts";
import { findLocation } from "../volumes/storage.ts";
import {
  type DatabaseData,
  findDatabaseData,
  findServer,
  findTaskData,
  isKeptByOther,
  isSameUse,
  recordDatabaseUse,
} from "./database-data.ts";

/** An image or mount that has not run on a database's files yet. */
export type DatabaseStart = {
  /** The task that starts, or that a task of `revision` would replace. */
  readonly task: Task;
  readonly revision: number;
  readonly spec: ServiceSpec;
  readonly server: TaskTemplate;
  readonly data: DatabaseData;
  /** How the files were used before, if that is known. */
  readonly previous: Omit<DatabaseData, "mounts"> | undefined;
};

/** The start of a task's successor. The task keeps running until its node has checked that. */
export function findPendingStart(state: ClusterState, task: Task): DatabaseStart | undefined {
  const service = state.services.get(task.service);
  if (service === undefined || task.revision === service.revision) return undefined;
  const { spec, revision } = service;
  const server = findServer(spec);
  if (server === undefined || isImageForced(spec, server.image)) return undefined;
  const isPaused = service.rollout === "paused" || service.pausedAtRevision !== undefined;
  if (task.desired === "stopped" || isPaused || isExemptFromUpdate(spec, task.slot))
    return undefined;
  const data = findDatabaseData(state, spec, spec.template, task.slot);
  if (data === undefined) return undefined;
  const previous = findTaskData(state, task);
  if (previous?.mount.name === data.mount.name && isSameUse(previous, data)) return undefined;
  const recorded = findLocation(state, data.mount, task.nodeId)?.database?.use;
  return isSameUse(recorded, data) ? undefined : { task, revision, spec, server, data, previous };
}

/** The start of another service that takes over the files of a task, as after a rename. */
export function findSuccessorStart(
  state: ClusterState,
  task: Task,
  spec: ServiceSpec,
): DatabaseStart | undefined {
  const server = findServer(spec);
  const data = findDatabaseData(state, spec, spec.template, task.slot);
  const previous = findTaskData(state, task);
  if (!server || !data || previous?.mount.name !== data.mount.name) return undefined;
  if (isSameUse(previous, data) || isImageForced(spec, data.image)) return undefined;
  const renamed = { ...task, service: data.mount.service };
  return { task: renamed, revision: task.revision + 1, spec, server, data, previous };
}

/** The start of a task itself, unless its image and mount are the recorded ones. */
export function findUnrecordedStart(state: ClusterState, id: TaskId): DatabaseStart | undefined {
  const task = state.tasks.get(id);
  if (task === undefined) return undefined;
  const spec = state.services.get(task.service)?.spec;
  const server = spec && findServer(spec, templateOf(state, task));
  const data = findTaskData(state, task);
  if (!spec || !server || !data || isImageForced(spec, data.image)) return undefined;
  const record = findLocation(state, data.mount, task.nodeId)?.database;
  // The record of another service stays while that runs, and says nothing about this start.
  const isOwn = record?.service === task.service;
  if (isOwn && recordDatabaseUse(state, task, data.mount.name, record) === record) return undefined;
  return {
    task,
    revision: task.revision,
    spec,
    server,
    data,
    previous: findLastUse(state, task, data),
  };
}

function findLastUse(state: ClusterState, task: Task, data: DatabaseData) {
  for (const mount of [data.mount, ...data.mounts]) {
    const record = findLocation(state, mount, task.nodeId)?.database;
    if (!record || isKeptByOther(state, record, mount)) continue;
    // An image that chooses its own directory finds it in a restored backup too.
    const use = record.use ?? (data.directory === undefined ? record.replacedUse : undefined);
    if (use !== undefined) return { ...use, mount };
  }
  return undefined;
}

/** What a node reports about these tasks if it refuses no update. */
export function listPassedDataChecks(state: ClusterState, tasks: readonly Task[]): DataCheck[] {
  return tasks
    .flatMap((task) => findPendingStart(state, task) ?? [])
    .map(({ task, revision }) => ({ taskId: task.id, revision }));
}
