import type { LiveNode, LiveTask, LogEntry } from "../../api/contract/index.ts";

/** Formats object names for API requests, and classifies tasks on unreachable nodes. */

/** `shop/web`. */
export function serviceOf({ namespace, service }: Pick<LiveTask, "namespace" | "service">): string {
  return `${namespace}/${service}`;
}

/** The task should run, but its node does not report on it. */
export function isTaskUnreachable({ desired, status }: LiveTask): boolean {
  return desired === "running" && status === "unknown";
}

/** The task was stopped, but its node cannot confirm that it has ended. */
export function isTaskLost({ desired, status }: LiveTask): boolean {
  return desired === "stopped" && status === "unknown";
}

/** Splits a service key into API path parameters. */
export function toServiceParams(service: string): {
  readonly namespace: string;
  readonly name: string;
} {
  const [namespace = "", name = ""] = service.split("/");
  return { namespace, name };
}

/** `task/shop/web.2`, as in events and metrics. */
export function formatTaskObject({
  namespace,
  name,
}: Pick<LiveTask, "namespace" | "name">): string {
  return `task/${namespace}/${name}`;
}

/** `shop/web/2`, as in logs. It names the slot, so that a replacement's lines follow. */
export function formatSlotLogObject(
  task: Pick<LiveTask, "namespace" | "service" | "name">,
): string {
  return `${serviceOf(task)}/${task.name.slice(task.service.length + 1)}`;
}

/** Names the slot that wrote a line. The task of a global service is named after its node. */
export function formatLineLogObject({ namespace, task, node }: LogEntry): string {
  const at = task.endsWith(`.${node}`) ? task.length - node.length - 1 : task.lastIndexOf(".");
  return formatSlotLogObject({ namespace, service: task.slice(0, at), name: task });
}

/** Names a task's slot, but a job's task by its id, since all runs of a job share their slots. */
export function formatLogObject(task: LiveTask): string {
  return task.run === null ? formatSlotLogObject(task) : `${serviceOf(task)}/${task.id}`;
}

/** Names the logs of one run or revision of a service, or else all its logs. */
export function formatOutputObject(
  service: string,
  { run, revision }: { readonly run?: number | undefined; readonly revision?: number | undefined },
): string {
  if (run !== undefined) return `${service}/run=${run}`;
  return revision === undefined ? service : `${service}/revision=${revision}`;
}

/** `shop/web` for `service/shop/web`, `n1` for `node/n1`. */
export function objectName(object: string): string {
  // A source has the name of its namespace, which its events repeat.
  if (object.startsWith("source/")) return object.slice(object.lastIndexOf("/") + 1);
  return object.slice(object.indexOf("/") + 1);
}

export function listNodeLabels({ labels }: LiveNode): string[] {
  return Object.entries(labels).map(([name, value]) => `${name}=${value}`);
}
