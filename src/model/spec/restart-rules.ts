// When the containers of a long-running service stay down. The settings are outside the template,
// so that changing them replaces no container.

import type { ServiceSpec, TaskTemplate } from "./service-spec.ts";

type ContainerTemplate = Pick<TaskTemplate, "restart" | "exposedPorts" | "hostPorts">;

/** Whether a container always restarts, although no port shows it to be a server. */
export function mayBeOneShot({ restart, exposedPorts, hostPorts }: ContainerTemplate): boolean {
  return restart.condition === "any" && exposedPorts.length + hostPorts.length === 0;
}

/**
 * Gives the containers in `mayComplete` the policy `on-failure`. It checks each of them again,
 * because a rollback may have restored the template of a server.
 */
export function withCompletion(
  template: TaskTemplate,
  mayComplete: readonly string[] | undefined,
): TaskTemplate {
  if (mayComplete === undefined) return template;
  const relax = <Container extends ContainerTemplate>(name: string, container: Container) =>
    mayComplete.includes(name) && mayBeOneShot(container)
      ? { ...container, restart: { ...container.restart, condition: "on-failure" as const } }
      : container;
  const { pod } = template;
  if (pod === undefined) return relax("", template);
  const others = pod.others.map((each) => relax(each.name, each));
  return { ...relax(pod.main, template), pod: { ...pod, others } };
}

/** Whether a task with this template starts again after it has exited with 0. */
export function restartsAfterSuccess(spec: ServiceSpec, template = spec.template): boolean {
  return withCompletion(template, spec.mayComplete).restart.condition === "any";
}

/** Whether a task with this template is not replaced once it has used up its attempts. */
export function givesUp(spec: ServiceSpec, template = spec.template): boolean {
  return spec.givesUp === true && template.restart.maxAttempts !== undefined;
}

/** Whether a task can fail for good. */
export function staysDownAfterFailure(spec: ServiceSpec): boolean {
  return spec.template.restart.condition === "none" || givesUp(spec);
}

/** Removes the settings that let a service complete or give up. */
export function withoutRestartRules(spec: ServiceSpec): ServiceSpec {
  const { mayComplete, givesUp: isLimited, ...rest } = spec;
  return mayComplete || isLimited ? rest : spec;
}
