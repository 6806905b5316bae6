// Describes whose log a container holds, in a form that outlives the task's record.

import { z } from "zod";
import {
  type Container,
  type ContainerRequest,
  containerLabels,
} from "../../../agent/runtime/index.ts";
import { nodeId, type ServiceKey, type TaskId, taskId } from "../../../lib/index.ts";
import { type ClusterState, type Task, taskName, templateOf } from "../../../model/state/index.ts";
import { identifyNamespace, namespaceIdentitySchema } from "./namespace-identity.ts";

const loggedTaskSchema = z.object({
  id: z.string().transform(taskId),
  service: z.string().transform((key) => key as ServiceKey),
  /** Such as `web.3`. */
  name: z.string(),
  slot: z.number(),
  revision: z.number(),
  run: z.number().optional(),
  nodeId: z.string().transform(nodeId),
  createdAtMs: z.number(),
});

/** What a reader of logs needs to know of a task. */
export type LoggedTask = z.infer<typeof loggedTaskSchema>;

export const logOriginSchema = z.object({
  task: loggedTaskSchema,
  /** Empty for a single-container task. */
  mainContainer: z.string(),
  namespace: namespaceIdentitySchema,
});

export type LogOrigin = z.infer<typeof logOriginSchema>;

export function toLoggedTask(state: ClusterState, task: Task): LoggedTask {
  const { id, service, slot, revision, run, nodeId, createdAtMs } = task;
  const name = taskName(state, task);
  return {
    id,
    service,
    name,
    slot,
    revision,
    ...(run !== undefined && { run }),
    nodeId,
    createdAtMs,
  };
}

/** Records the origin on the container, whose task may leave the state before it is removed. */
export function withOriginLabel(state: ClusterState, request: ContainerRequest): ContainerRequest {
  const origin = findOriginInState(state, request.taskId);
  if (origin === undefined) return request;
  const labels = { ...request.labels, [containerLabels.logOrigin]: JSON.stringify(origin) };
  return { ...request, labels };
}

/** Undefined for a container without the origin label whose task or service is gone. */
export function findOrigin(state: ClusterState, container: Container): LogOrigin | undefined {
  return findOriginInState(state, container.taskId) ?? readOriginLabel(container);
}

function findOriginInState(state: ClusterState, id: TaskId): LogOrigin | undefined {
  const task = state.tasks.get(id);
  // With `held` its service was removed, and one of the same name is a successor.
  if (task === undefined || task.held !== undefined) return undefined;
  return {
    task: toLoggedTask(state, task),
    mainContainer: templateOf(state, task)?.pod?.main ?? "",
    namespace: identifyNamespace(state, task.service),
  };
}

export function readOriginLabel({ taskId, labels }: Container): LogOrigin | undefined {
  const label = labels[containerLabels.logOrigin];
  if (label === undefined) return undefined;
  // Where Skein set no label, a container inherits whatever its image has under that name.
  try {
    const origin = logOriginSchema.parse(JSON.parse(label));
    return origin.task.id === taskId ? origin : undefined;
  } catch {
    return undefined;
  }
}
