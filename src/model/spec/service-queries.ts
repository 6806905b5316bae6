// Predicates and derived settings of a service spec.

import type {
  IngressRule,
  MountSpec,
  RolloutSpec,
  ServiceSpec,
  TaskTemplate,
} from "./service-spec.ts";

export type JobMode = Extract<
  ServiceSpec["mode"],
  { readonly kind: "replicated-job" | "global-job" }
>;

/** Whether a service runs to completion. Scheduled services also have a job mode. */
export function isJobMode(mode: ServiceSpec["mode"]): mode is JobMode {
  return mode.kind === "replicated-job" || mode.kind === "global-job";
}

/** Whether a service is a job of a Compose project that has no schedule. */
export function runsOncePerRevision({ mode, schedule, batch }: ServiceSpec): boolean {
  return isJobMode(mode) && schedule === undefined && batch === undefined;
}

/** The names of the jobs that must complete before a new revision of the service starts. */
export function awaitedJobsOf({ dependsOn = [] }: ServiceSpec): readonly string[] {
  return dependsOn.filter(({ condition }) => condition === "completed").map((on) => on.service);
}

/** The Kubernetes kind that a service was compiled from, or as which it appears. */
export function workloadKindOf({ owner, mode, schedule }: ServiceSpec): string {
  if (owner !== undefined) return owner.kind;
  if (isJobMode(mode)) return schedule === undefined ? "Job" : "CronJob";
  return mode.kind === "global" ? "DaemonSet" : "Deployment";
}

/** Whether a service has one task per node instead of numbered slots. */
export function runsPerNode({ kind }: ServiceSpec["mode"]): boolean {
  return kind === "global" || kind === "global-job";
}

/**
 * The default `deploy.rollback_config`: the update settings, except that a rollback is never rolled
 * back.
 */
export function defaultRollback({ strategy: _strategy, ...update }: RolloutSpec): RolloutSpec {
  return {
    ...update,
    failureAction: update.failureAction === "continue" ? "continue" : "pause",
  };
}

export type RouteClaim = {
  readonly spec: Pick<ServiceSpec, "namespace" | "name">;
  readonly rule: IngressRule;
};

/**
 * Whether two rules may share a host and path: both are weighted and belong to different services
 * of one namespace.
 */
export function mayShareRoute(one: RouteClaim, other: RouteClaim): boolean {
  return (
    one.spec.namespace === other.spec.namespace &&
    one.spec.name !== other.spec.name &&
    [one, other].every(({ rule }) => rule.options?.weight !== undefined)
  );
}

/**
 * Whether a rule forwards requests to replicas. A redirect does not, so the container sees neither
 * its port nor its host.
 */
export function forwardsToReplicas({ options }: Pick<IngressRule, "options">): boolean {
  return options?.redirect === undefined;
}

/** The entries that a task adds to its /etc/hosts, from `extra_hosts` or `hostAliases`. */
export function listHostAliases({ engine, sandbox }: TaskTemplate) {
  const ofPod = sandbox?.hostAliases?.flatMap(({ address, names }) =>
    names.map((host) => ({ host, address })),
  );
  return ofPod ?? engine?.extraHosts ?? [];
}

/** Returns the setting by which a service bypasses the proxy, if any. */
export function findProxyBypass({ networkMode, hostPorts }: TaskTemplate): string | undefined {
  if (networkMode !== undefined) return `\`network_mode: ${networkMode}\``;
  return hostPorts.length > 0 ? "a port in mode `host`" : undefined;
}

/** Formats tmpfs options for `mount -o`. */
export function formatTmpfsOptions({
  readOnly,
  sizeBytes,
  mode,
  tmpfsOptions = [],
}: MountSpec): string {
  return [
    ...(sizeBytes === undefined ? [] : [`size=${sizeBytes}`]),
    ...(mode === undefined ? [] : [`mode=${mode.toString(8).padStart(4, "0")}`]),
    ...(readOnly ? ["ro"] : []),
    ...tmpfsOptions,
  ].join(",");
}

/** Whether a service is stopped, or its schedule suspended. */
export function isHalted({ schedule, isStopped }: Pick<ServiceSpec, "schedule" | "isStopped">) {
  return (schedule ? schedule.isSuspended : isStopped) === true;
}

/** Whether a service has `replicas: 0` and no autoscaler to wake it. Nothing waits for it then. */
export function isSwitchedOff({ mode, autoscale }: ServiceSpec): boolean {
  return mode.kind === "replicated" && mode.replicas === 0 && autoscale === undefined;
}
