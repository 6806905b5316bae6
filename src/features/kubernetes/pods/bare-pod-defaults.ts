import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";

/** Adds the defaults that a Pod has and a pod template does not. */
export function withBarePodDefaults(spec: IPodSpec): IPodSpec {
  const complete = (container: IContainer): IContainer => {
    const { resources, ports } = container;
    return {
      ...container,
      ...(resources?.limits && {
        resources: { ...resources, requests: { ...resources.limits, ...resources.requests } },
      }),
      ...(spec.hostNetwork &&
        ports && { ports: ports.map((port) => ({ hostPort: port.containerPort, ...port })) }),
    };
  };
  const { containers = [], initContainers } = spec;
  return {
    enableServiceLinks: true,
    ...spec,
    containers: containers.map(complete),
    ...(initContainers && { initContainers: initContainers.map(complete) }),
  };
}
