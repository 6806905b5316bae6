import type { LiveTask } from "../../api/contract/index.ts";

/** The names by which routes know things, and what tells kinds of tasks apart. */

/** `shop/web`. */
export function serviceOf({ namespace, service }: Pick<LiveTask, "namespace" | "service">): string {
  return `${namespace}/${service}`;
}

/** It should run, and its machine does not say whether it does. */
export function isUnheard({ desired, status }: LiveTask): boolean {
  return desired === "running" && status === "unknown";
}

/** Nobody counts on it any more, and its machine cannot say that it has ended. */
export function isGivenUp({ desired, status }: LiveTask): boolean {
  return desired === "stopped" && status === "unknown";
}

/** What the routes of a service take. */
export function paramsOf(service: string): { readonly namespace: string; readonly name: string } {
  const [namespace = "", name = ""] = service.split("/");
  return { namespace, name };
}

/** `task/shop/web.2`, as in events and figures. */
export function taskObject({ namespace, name }: Pick<LiveTask, "namespace" | "name">): string {
  return `task/${namespace}/${name}`;
}

/** `shop/web/2`, as in logs: the place, so that its successor's lines follow. */
export function logObject(task: Pick<LiveTask, "namespace" | "service" | "name">): string {
  return `${serviceOf(task)}/${task.name.slice(task.service.length + 1)}`;
}

/** `shop/web` for `service/shop/web`, `n1` for `node/n1`. */
export function objectName(object: string): string {
  return object.slice(object.indexOf("/") + 1);
}
