// Renders the task template of a Compose service as a pod template, for display.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import { withSecretsHidden } from "../../../api/views/hide-secrets.ts";
import {
  containersOf,
  isJobMode,
  type ResourceAmounts,
  type ServiceSpec,
  type TaskTemplate,
  withoutPin,
} from "../../../model/spec/index.ts";
import { escapeName } from "../object.ts";
import { formatCpu, formatMemory } from "../quantity.ts";
import { withDefaultResources } from "./compile-resources.ts";
import { kubeContainerName, serviceLabel } from "./find-task.ts";
import { setPodDefaults } from "./pod-defaults.ts";

export function renderPodTemplate(service: ServiceSpec): IPodTemplateSpec {
  const { template } = withSecretsHidden(service);
  const render = (isInit: boolean) =>
    containersOf(template)
      .filter(({ role }) => (role === "init") === isInit)
      .map((each) => renderContainer(kubeContainerName(service.name, each.name), each.template));
  const initContainers = render(true);
  const spec: IPodSpec = {
    ...(initContainers.length > 0 && { initContainers }),
    containers: render(false),
    ...(template.networkMode === "host" && { hostNetwork: true }),
    restartPolicy: isJobMode(service.mode) ? "Never" : "Always",
    terminationGracePeriodSeconds: Math.ceil(template.stopGracePeriodMs / 1_000),
  };
  setPodDefaults(spec);
  return { metadata: { labels: { [serviceLabel]: escapeName(service.name) } }, spec };
}

function renderContainer(name: string, template: TaskTemplate): IContainer {
  const { entrypoint: command = [], command: args = [], workingDirectory, engine } = template;
  const env = Object.entries(template.environment).map(([name, value]) => ({
    name,
    ...(value && { value }),
  }));
  const ports = template.exposedPorts.map((containerPort) => ({ containerPort }));
  const [limits, requests] = [template.limits, template.reservations].map(renderAmounts);
  return {
    name,
    image: withoutPin(template.image),
    ...(command.length > 0 && { command }),
    ...(args.length > 0 && { args }),
    ...(workingDirectory && { workingDir: workingDirectory }),
    ...(env.length > 0 && { env }),
    ...(ports.length > 0 && { ports }),
    resources: { ...(limits && { limits }), ...(requests && { requests }) },
    ...(engine?.openStdin && { stdin: true }),
    ...(engine?.tty && { tty: true }),
  };
}

/** Adds the defaults that a LimitRange gave to a compiled template, and that its source lacks. */
export function withCompiledResources(spec: IPodSpec, template: TaskTemplate): IPodSpec {
  return withDefaultResources(spec, ({ name }) => {
    const { limits = {}, reservations = {} } =
      containersOf(template).find((each) => each.name === name)?.template ?? {};
    return { limits: renderAmounts(limits), requests: renderAmounts(reservations) };
  });
}

function renderAmounts({ cpuMillis, memoryBytes }: ResourceAmounts) {
  if (!cpuMillis && !memoryBytes) return undefined;
  return {
    ...(cpuMillis && { cpu: formatCpu(cpuMillis) }),
    ...(memoryBytes && { memory: formatMemory(memoryBytes) }),
  };
}
