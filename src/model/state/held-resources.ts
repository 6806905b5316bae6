// Computes the CPU, memory, generic resources and host ports that a task holds on its node.

import {
  formatPortClaim,
  requiredGenericResources,
  reservationOf,
  type TaskTemplate,
} from "../spec/index.ts";
import { type ClusterState, templateOf } from "./cluster-state.ts";
import type { HeldResources, Task } from "./task.ts";

/** A template's fixed host ports, as `[ADDRESS:]8080/tcp`. Dynamic ports never conflict. */
export function staticHostPorts({ hostPorts }: TaskTemplate): readonly string[] {
  return hostPorts.filter(({ published }) => published !== undefined).map(formatPortClaim);
}

/**
 * Finds the holders that conflict with one of {@link staticHostPorts}. Two specific addresses do
 * not conflict.
 */
export function findPortHolders<Holder>(held: ReadonlyMap<string, Holder>, port: string): Holder[] {
  const wildcard = port.slice(port.lastIndexOf(":") + 1);
  const exact = held.get(port) ?? held.get(wildcard);
  if (exact !== undefined) return [exact];
  if (port !== wildcard) return [];
  return [...held].filter(([key]) => key.endsWith(`:${port}`)).map(([, holder]) => holder);
}

export function templateResources(template: TaskTemplate): HeldResources {
  const hostPorts = staticHostPorts(template);
  const resources = requiredGenericResources(template);
  return {
    ...reservationOf(template),
    ...(resources.length === 0 ? {} : { resources }),
    ...(hostPorts.length === 0 ? {} : { hostPorts }),
  };
}

/**
 * Returns the resources that a task holds while it has a container. After its service is removed
 * they are stored on the task, since a new service of that name is unrelated.
 */
export function taskResources(state: ClusterState, task: Task): HeldResources {
  if (task.held !== undefined) return task.held;
  const template = templateOf(state, task);
  return template === undefined ? {} : templateResources(template);
}
