// Derives a service's replica count from its spec and its last autoscaling decision.

import {
  type AutoscaleSpec,
  containersOf,
  type ServiceSpec,
  type TaskTemplate,
} from "../spec/index.ts";
import type { ScalingDecision, Service } from "./cluster-state.ts";

/** The desired replica count of a replicated service, ignoring `isStopped`. 0 for other modes. */
export function desiredReplicas({ spec: { mode, autoscale }, scaling }: Service): number {
  if (mode.kind !== "replicated") return 0;
  if (autoscale === undefined) return mode.replicas;
  return scaling?.replicas ?? clampActiveReplicas(autoscale, mode.replicas);
}

/** The highest replica count that a service can reach without a user's change. */
export function maxReplicasOf({ mode, autoscale }: ServiceSpec): number {
  return mode.kind === "replicated" ? (autoscale?.max ?? mode.replicas) : 0;
}

/** Clamps a replica count to the autoscaling bounds, with a minimum of 1. */
export function clampActiveReplicas({ min, max }: AutoscaleSpec, replicas: number): number {
  return Math.min(Math.max(replicas, min, 1), max);
}

/** Returns the autoscaling settings, or undefined if autoscaling is not active. */
export function autoscaleOf({ spec }: Service): AutoscaleSpec | undefined {
  return spec.mode.kind === "replicated" && spec.isStopped !== true ? spec.autoscale : undefined;
}

export function isScaledToZero(service: Service): boolean {
  return service.scaling?.replicas === 0 && autoscaleOf(service) !== undefined;
}

/** Whether the proxies count the service's requests and connections. */
export function isMetered(service: Service): boolean {
  const autoscale = autoscaleOf(service);
  return autoscale?.min === 0 || autoscale?.concurrency !== undefined;
}

/** Log index of the last change that an autoscaling decision must be based on. */
export function scalingVersion({ version, scaling }: Service): number {
  return Math.max(version, scaling?.index ?? 0);
}

export function withScalingDecision(service: Service, decision: ScalingDecision): Service {
  return { ...service, scaling: { ...service.scaling, ...decision } };
}

/**
 * Carries the current replica count over to a changed service, within its new bounds. A service
 * scaled to zero is woken, so that a bad change fails now and not at the next request.
 */
export function carryOverReplicas(before: Service, next: Service): Service {
  const { mode, autoscale } = next.spec;
  if (autoscale === undefined || mode.kind !== "replicated") {
    const { scaling, ...fixed } = next;
    return scaling === undefined ? next : fixed;
  }
  const replicas = clampActiveReplicas(autoscale, desiredReplicas(before));
  if (replicas === desiredReplicas(next)) return next;
  return withScalingDecision(next, {
    replicas,
    index: next.version,
    reason: "The service was changed.",
  });
}

export function scalesByMemory({ memoryPercent, memoryBytes }: AutoscaleSpec): boolean {
  return memoryPercent !== undefined || memoryBytes !== undefined;
}

/** The millicores per replica that correspond to a `cpuPercent` of 100. */
export function cpuBaseMillisOf(template: TaskTemplate): number {
  return listRequests(template, "cpuMillis").reduce((sum, each) => sum + each, 0) || 1_000;
}

/** The bytes per replica that correspond to a `memoryPercent` of 100, if every container has some. */
export function memoryBaseBytesOf(template: TaskTemplate): number | undefined {
  const requests = listRequests(template, "memoryBytes");
  return requests.includes(0) ? undefined : requests.reduce((sum, each) => sum + each, 0);
}

/** The target working set per replica. Undefined also for a percentage that has no base. */
export function memoryTargetBytesOf(
  { memoryPercent, memoryBytes }: AutoscaleSpec,
  template: TaskTemplate,
): number | undefined {
  if (memoryPercent === undefined) return memoryBytes;
  const baseBytes = memoryBaseBytesOf(template);
  return baseBytes && (baseBytes * memoryPercent) / 100;
}

/** Explains why a service's target for memory cannot be computed, which blocks its scale-down. */
export function describeUnknownMemoryTarget({
  autoscale,
  template,
}: ServiceSpec): string | undefined {
  if (autoscale?.memoryPercent === undefined || memoryBaseBytesOf(template)) return undefined;
  return "The memory utilization is unknown, because a container has no memory request. Set resources.requests.memory in each.";
}

function listRequests(template: TaskTemplate, resource: "cpuMillis" | "memoryBytes"): number[] {
  return containersOf(template)
    .filter(({ role }) => role !== "init")
    .map(
      ({ template: { reservations, limits } }) => reservations[resource] ?? limits[resource] ?? 0,
    );
}
