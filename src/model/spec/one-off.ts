// Derives the spec of a one-off job from the container of an existing service.

import { containersOf, type TaskContainer } from "./pod.ts";
import type { MountSpec, ServiceSpec, TaskTemplate } from "./service-spec.ts";
import { expandOrKeep } from "./templates/swarm-templates.ts";
import { buildTemplateContext } from "./templates/template-context.ts";

/** Names the service, in the same namespace, that a one-off job was derived from. */
const originLabel = "skein.one-off-of";

/** One task, which is not retried. */
export const oneOffMode = {
  kind: "replicated-job",
  completions: 1,
  parallelism: 1,
  retries: 0,
} as const;

export function oneOffOrigin({ labels }: ServiceSpec): string | undefined {
  return labels[originLabel];
}

type OneOffOptions = {
  readonly name: string;
  readonly container: TaskContainer;
  /** `{{.Task.Slot}}` in a source means the slot of the job's task, and not the first replica. */
  readonly keepsSlot?: boolean;
};

/**
 * Builds a job that runs one container of a service once, with the same mounts and network access.
 * It gets none of the service's traffic: no ports, ingress rules or aliases.
 */
export function buildOneOffSpec(
  service: ServiceSpec,
  { name, container, keepsSlot }: OneOffOptions,
): ServiceSpec {
  const { namespace, labels, update, placement, network, volumes, requiredPaths } = service;
  const { attachments, links, externals, allow } = network ?? {};
  const slot = keepsSlot ? "{{.Task.Slot}}" : 1;
  // `{{.Service.Name}}` in a source means the service.
  const resolveSource = (text: string) =>
    expandOrKeep(text, () => buildTemplateContext(service, { slot }));
  const mounts = collectMounts(service.template, container).map((mount) =>
    mount.source === undefined ? mount : { ...mount, source: resolveSource(mount.source) },
  );
  const external = Object.entries(volumes ?? {}).flatMap(([source, { isExternal }]) =>
    isExternal ? [[resolveSource(source), { isExternal }] as const] : [],
  );
  const { strategy: _strategy, ...rollingUpdate } = update;
  const { networkMode } = service.template;
  return {
    namespace,
    name,
    labels: { ...labels, [originLabel]: service.name },
    mode: oneOffMode,
    template: {
      ...toOneOffTemplate(container.template),
      mounts,
      ...(networkMode && { networkMode }),
    },
    ports: [],
    ingress: [],
    ...((attachments ?? links ?? externals ?? allow) && {
      network: {
        ...(attachments && {
          attachments: attachments.map(
            ({ aliases: _names, address: _address, ...attachment }) => attachment,
          ),
        }),
        ...(links && { links }),
        ...(externals && { externals }),
        ...(allow && { allow }),
      },
    }),
    update: rollingUpdate,
    placement,
    ...(external.length > 0 && { volumes: Object.fromEntries(external) }),
    ...(requiredPaths && { requiredPaths: requiredPaths.map(resolveSource) }),
  };
}

/**
 * Drops the pod, ports and restarts. Health checks and hooks go too, since a one-off usually runs
 * another program.
 */
function toOneOffTemplate({
  pod: _pod,
  volumesFrom: _volumesFrom,
  hostname: _hostname,
  healthCheck: _healthCheck,
  imageHealthTiming: _imageHealthTiming,
  postStart: _postStart,
  preStop: _preStop,
  ...template
}: TaskTemplate): TaskTemplate {
  return {
    ...template,
    exposedPorts: [],
    hostPorts: [],
    isHealthCheckDisabled: true,
    restart: { condition: "none", delayMs: 0, windowMs: 0 },
  };
}

/** A container's own mounts, plus those inherited within its pod through `volumes_from`. */
function collectMounts(pod: TaskTemplate, { template }: TaskContainer): readonly MountSpec[] {
  const shared = (template.volumesFrom ?? []).flatMap(({ container, readOnly }) =>
    containersOf(pod)
      .filter(({ name }) => name === container)
      .flatMap((each) => collectMounts(pod, each))
      .map((mount) => ({ ...mount, readOnly: readOnly || mount.readOnly })),
  );
  const byTarget = new Map([...shared, ...template.mounts].map((mount) => [mount.target, mount]));
  return [...byTarget.values()].sort((left, right) => (left.target < right.target ? -1 : 1));
}

/** Whether a job is a `pre_start` or `x-pre_deploy` hook of a service. */
export function isHookOf(job: ServiceSpec, service: ServiceSpec): boolean {
  return (
    job.hook !== undefined &&
    job.namespace === service.namespace &&
    oneOffOrigin(job) === service.name
  );
}

/** Whether a job is a hook with one task for each copy of its service's storage. */
export function preparesCopies({ hook, mode }: ServiceSpec): boolean {
  if (hook === undefined) return false;
  return mode.kind === "global-job" || (mode.kind === "replicated-job" && mode.completions > 1);
}

/** The container of a service from which one of its hooks was derived. */
export function findHookContainer(
  job: ServiceSpec,
  service: ServiceSpec,
): TaskContainer | undefined {
  const containers = containersOf(service.template);
  const named = containers.find(({ name }) => name === job.hook?.container);
  return named ?? containers.find(({ role }) => role === "main");
}
