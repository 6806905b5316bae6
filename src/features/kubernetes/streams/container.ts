// Finds the task and container that a request for logs or a session names.

import type { IPod } from "kubernetes-models/v1/Pod";
import { checkExecAccess } from "../../../api/server/rbac/admission.ts";
import { TokenScope } from "../../../api/server/rbac/scope.ts";
import type { Task } from "../../../model/state/index.ts";
import { findEntry } from "../api/read.ts";
import type { Operation } from "../api/request.ts";
import { findPodTask, nativeContainerName } from "../pods/find-task.ts";
import { notFound, StatusError } from "../status.ts";

export async function findContainer(operation: Operation) {
  const { entry, view } = await findEntry(operation);
  if (entry === undefined) throw notFound(operation.resource, operation.name);
  const pod = entry.object as IPod;
  const task = findPodTask(view, pod);
  if (task === undefined)
    throw new StatusError(
      "BadRequest",
      `Pod ${operation.name} has no node. To see why: kubectl describe pod ${operation.name}`,
    );
  const { containers = [], initContainers = [] } = pod.spec ?? {};
  const names = [...containers, ...initContainers].map((each) => each.name);
  const name = operation.query.get("container") || (names[0] ?? "");
  if (!names.includes(name))
    throw new StatusError(
      "BadRequest",
      `Pod ${operation.name} has no container "${name}". Choose one of: ${names.join(", ")}`,
    );
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
  const status = [...containerStatuses, ...initContainerStatuses].find(
    (each) => each.name === name,
  );
  return { pod, task, name, status, container: nativeContainerName(view, task, name) || undefined };
}

/** @throws unless the caller may have the task's privileges. */
export function checkSessionAccess({ caller: { grant }, backend }: Operation, task: Task): void {
  if (grant.role !== "admin") checkExecAccess(new TokenScope(grant, backend.view()), task.id);
}

/** Checks the caller's access, and upgrades the connection. */
export async function upgradeForSession(
  operation: Operation,
  task: Task,
  protocols: readonly string[],
) {
  const { upgrade, subresource } = operation;
  checkSessionAccess(operation, task);
  if (upgrade === undefined)
    throw new StatusError(
      "BadRequest",
      `${subresource} needs a WebSocket or SPDY. A proxy in between must pass the Upgrade header.`,
    );
  return await upgrade(protocols);
}
