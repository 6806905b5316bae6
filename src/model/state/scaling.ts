import type { AutoscaleSpec, ServiceSpec } from "../spec/index.ts";
import type { Scaling, Service } from "./cluster-state.ts";

/** How many a replicated service should have now, unless it is stopped; 0 for any other. */
export function replicasOf({ spec: { mode, autoscale }, scaling }: Service): number {
  if (mode.kind !== "replicated") return 0;
  if (autoscale === undefined) return mode.replicas;
  return scaling?.replicas ?? awakeWithin(autoscale, mode.replicas);
}

/** How many it may come to have without anybody's asking. */
export function mostReplicas({ mode, autoscale }: ServiceSpec): number {
  return mode.kind === "replicated" ? (autoscale?.max ?? mode.replicas) : 0;
}

/** The nearest number that a service may have while it does not sleep. */
export function awakeWithin({ min, max }: AutoscaleSpec, replicas: number): number {
  return Math.min(Math.max(replicas, min, 1), max);
}

/** Undefined where the load decides nothing now. */
export function autoscaleOf({ spec }: Service): AutoscaleSpec | undefined {
  return spec.mode.kind === "replicated" && spec.isStopped !== true ? spec.autoscale : undefined;
}

export function isAsleep(service: Service): boolean {
  return service.scaling?.replicas === 0 && autoscaleOf(service) !== undefined;
}

/** Whether the proxies count its requests and connections. */
export function isMetered(service: Service): boolean {
  const autoscale = autoscaleOf(service);
  return autoscale?.min === 0 || autoscale?.concurrency !== undefined;
}

/** Log index of the last change that a step must have known of. */
export function scalingVersion({ version, scaling }: Service): number {
  return Math.max(version, scaling?.index ?? 0);
}

export function withStep(service: Service, step: Scaling): Service {
  return { ...service, scaling: { ...service.scaling, ...step } };
}

/**
 * A changed service keeps the replicas that it has, within its new bounds. One that sleeps is
 * woken: whether the change works must show now, and not at the next request.
 */
export function withReplicasKept(before: Service, next: Service): Service {
  const { mode, autoscale } = next.spec;
  if (autoscale === undefined || mode.kind !== "replicated") {
    const { scaling, ...fixed } = next;
    return scaling === undefined ? next : fixed;
  }
  const replicas = awakeWithin(autoscale, replicasOf(before));
  if (replicas === replicasOf(next)) return next;
  return withStep(next, { replicas, index: next.version, reason: "The service was changed." });
}
