import { genericResourcesOf, reservationOf, type TaskTemplate } from "../spec/index.ts";
import { type ClusterState, templateOf } from "./cluster-state.ts";
import type { Held, Task } from "./task.ts";

/** `8080/tcp`: what two tasks on one node cannot both have. */
export function hostPortKey(port: {
  readonly published: number;
  readonly protocol: string;
}): string {
  return `${port.published}/${port.protocol}`;
}

/** The host ports that a template fixes; those left to chance never clash. */
export function staticHostPorts(template: TaskTemplate): readonly string[] {
  const keys: string[] = [];
  for (const { published, protocol } of template.hostPorts) {
    if (published !== undefined) keys.push(hostPortKey({ published, protocol }));
  }
  return keys;
}

export function heldBy(template: TaskTemplate): Held {
  const hostPorts = staticHostPorts(template);
  const resources = genericResourcesOf(template);
  return {
    ...reservationOf(template),
    ...(resources.length === 0 ? {} : { resources }),
    ...(hostPorts.length === 0 ? {} : { hostPorts }),
  };
}

/**
 * What a task takes of its node for as long as it has a container there. Of one whose service was
 * removed the task itself says so: a new service of that name is another one.
 */
export function heldOf(state: ClusterState, task: Task): Held {
  if (task.held !== undefined) return task.held;
  const template = templateOf(state, task);
  return template === undefined ? {} : heldBy(template);
}
