import { claimText, genericResourcesOf, reservationOf, type TaskTemplate } from "../spec/index.ts";
import { type ClusterState, templateOf } from "./cluster-state.ts";
import type { Held, Task } from "./task.ts";

/** The host ports that a template fixes, as `[ADDRESS:]8080/tcp`; those left to chance never clash. */
export function staticHostPorts({ hostPorts }: TaskTemplate): readonly string[] {
  return hostPorts.filter(({ published }) => published !== undefined).map(claimText);
}

/** Who is in the way of one of {@link staticHostPorts}: two addresses have a port each. */
export function holdersOf<Holder>(held: ReadonlyMap<string, Holder>, port: string): Holder[] {
  const everywhere = port.slice(port.lastIndexOf(":") + 1);
  const exact = held.get(port) ?? held.get(everywhere);
  if (exact !== undefined) return [exact];
  if (port !== everywhere) return [];
  return [...held].filter(([key]) => key.endsWith(`:${port}`)).map(([, holder]) => holder);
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
