// Queries over all containers of a task: start order, reservations, stop times, mounts and images.

import { listVariants } from "./images/platform-images.ts";
import type {
  MountSpec,
  ResourceAmounts,
  ServiceSpec,
  TaskTemplate,
  VolumeSource,
} from "./service-spec.ts";

/** One container of a task. The role `companion` means sidecar. */
export type TaskContainer = {
  /** Empty if the task has only one container. */
  readonly name: string;
  readonly role: "init" | "main" | "companion";
  readonly template: TaskTemplate;
  /** Containers of the task that must be healthy before this one starts. */
  readonly startsAfterHealthy: readonly string[];
};

/** Returns a task's containers in start order. Most services have one. */
export function containersOf(template: TaskTemplate): readonly TaskContainer[] {
  const { pod, networkMode } = template;
  const main = { name: pod?.main ?? "", role: "main", template, startsAfterHealthy: [] } as const;
  if (pod === undefined) return [main];
  const others = pod.others.map((each): TaskContainer => {
    const { name, role, startsAfterHealthy = [], ...own } = each;
    // Sidecars join the main container's network. Init containers inherit its network mode.
    const network = role === "init" && networkMode !== undefined && { networkMode };
    return { name, role, template: { ...own, ...network }, startsAfterHealthy };
  });
  return [
    ...others.filter(startsBeforeMain),
    main,
    ...others.filter((each) => !startsBeforeMain(each)),
  ];
}

/** Whether it is an init container, or a sidecar that starts among them. */
export function startsBeforeMain({ role, template }: TaskContainer): boolean {
  return role === "init" || template.lifecycle?.isSidecar === true;
}

/**
 * Returns a task's reservation: the sum over its main container and sidecars, or that of its
 * largest init container if that is higher.
 */
export function reservationOf(template: TaskTemplate): ResourceAmounts {
  return peakAmounts(template, "reservations");
}

/** Sums the containers that run together, unless an init container has more. */
export function peakAmounts(
  template: TaskTemplate,
  side: "reservations" | "limits",
): ResourceAmounts {
  if (template.pod === undefined) return template[side];
  const { pod } = template;
  const sidecars = pod.others.filter(({ role }) => role === "companion");
  const initContainers = pod.others.filter(({ role }) => role === "init");
  const peak = (key: keyof ResourceAmounts) =>
    Math.max(
      [template, ...sidecars].reduce((sum, each) => sum + (each[side][key] ?? 0), 0),
      ...initContainers.map((each) => each[side][key] ?? 0),
    );
  const [cpuMillis, memoryBytes] = [peak("cpuMillis"), peak("memoryBytes")];
  return {
    ...(cpuMillis > 0 && { cpuMillis }),
    ...(memoryBytes > 0 && { memoryBytes }),
  };
}

/**
 * The longest time a task may take to stop. The main container owns the network, so it stops last.
 */
export function stopTimeMs(template: TaskTemplate): number {
  return (
    containerStopTimeMs(template) +
    Math.max(0, ...(template.pod?.others ?? []).map(containerStopTimeMs))
  );
}

/** `pre_stop` hooks get a separate grace period. */
function containerStopTimeMs({
  stopGracePeriodMs,
  preStop,
}: Pick<TaskTemplate, "stopGracePeriodMs" | "preStop">): number {
  return preStop === undefined ? stopGracePeriodMs : 2 * stopGracePeriodMs;
}

/** Minimum time for in-flight requests to finish, however short the grace period is. */
const minDrainMs = 10_000;

/**
 * How long in-flight requests may continue once a task should stop. It follows the stop grace
 * period, which states how long the containers need to finish their work.
 */
export function drainTimeMs(template: TaskTemplate): number {
  // A pod's grace period may be days, and its peers stay connected until it gets the stop signal.
  if (template.sandbox) return minDrainMs;
  const gracePeriods = containersOf(template).map((each) => each.template.stopGracePeriodMs);
  return Math.max(minDrainMs, ...gracePeriods);
}

/** The mounts of all containers of a task. */
export function mountsOf({
  mounts,
  pod,
}: Pick<TaskTemplate, "mounts" | "pod">): readonly MountSpec[] {
  return pod === undefined ? mounts : [...mounts, ...pod.others.flatMap((each) => each.mounts)];
}

/** The other services that any container of a task names in `volumes_from`. */
export function volumeSourcesOf(
  template: Pick<TaskTemplate, "volumeSources" | "pod">,
): readonly VolumeSource[] {
  return [template, ...(template.pod?.others ?? [])].flatMap((each) => each.volumeSources ?? []);
}

/** The images that a container may run, and those that it mounts. */
export function containerImages(
  container: Pick<TaskTemplate, "image" | "platformImages" | "mounts">,
): readonly string[] {
  const mounted = container.mounts.flatMap(
    ({ kind, source }) => (kind === "image" && source) || [],
  );
  return [...listVariants(container), ...mounted];
}

/** A container's `volumes_from`, inside its pod and outside, by the names in the file. */
export function mountSourcesOf({
  volumesFrom = [],
  volumeSources = [],
}: Pick<TaskTemplate, "volumesFrom" | "volumeSources">) {
  const outer = volumeSources.map(({ service, container, readOnly }) => ({
    container: container || service,
    readOnly,
  }));
  return [...outer, ...volumesFrom];
}

/** Returns the spec with `change` applied to each container's mounts. */
export function mapMounts(
  spec: ServiceSpec,
  change: (mounts: readonly MountSpec[], container: string) => MountSpec[],
): ServiceSpec {
  const { pod, mounts } = spec.template;
  const template = { ...spec.template, mounts: change(mounts, pod?.main ?? "") };
  if (pod === undefined) return { ...spec, template };
  const others = pod.others.map((each) => ({ ...each, mounts: change(each.mounts, each.name) }));
  return { ...spec, template: { ...template, pod: { ...pod, others } } };
}

type ImageSettings = Pick<TaskTemplate, "image" | "pullPolicy" | "platformImages">;

export function mapImages(
  spec: ServiceSpec,
  change: (image: string) => ImageSettings,
): ServiceSpec {
  const { pod, image } = spec.template;
  const template = { ...spec.template, ...change(image) };
  if (pod === undefined) return { ...spec, template };
  const others = pod.others.map((each) => ({ ...each, ...change(each.image) }));
  return { ...spec, template: { ...template, pod: { ...pod, others } } };
}

export function hasMemoryLimit(template: TaskTemplate): boolean {
  return containersOf(template).some((each) => each.template.limits.memoryBytes !== undefined);
}
