// Computes how many replicas a load requires under a service's autoscaling policy.

import type { AutoscaleSpec, TaskTemplate } from "../../model/spec/index.ts";
import { clampActiveReplicas } from "../../model/state/index.ts";
import { cpuBaseMillisOf, memoryTargetBytesOf } from "../../model/state/scaling.ts";

/**
 * Total load of all replicas. Unlike a per-replica value, it stays valid when their count changes.
 */
export type Load = {
  /** Concurrent requests and connections. */
  readonly concurrency: number;
  readonly cpuMillis: number;
  readonly memoryBytes?: number;
};

export type ScalingPolicy = AutoscaleSpec & {
  /** The millicores that correspond to a `cpuPercent` of 100. */
  readonly cpuBaseMillis: number;
  readonly memoryTargetBytes?: number | undefined;
};

/** Factor by which load may exceed the target before a scale-up. Prevents flapping. */
const tolerance = 1.1;
/** The floating-point mean of equal numbers can be slightly greater than they are. */
const roundingError = 1e-9;

export function resolveScalingPolicy(
  autoscale: AutoscaleSpec,
  template: TaskTemplate,
): ScalingPolicy {
  return {
    ...autoscale,
    ...(autoscale.cpuMillis && { cpuPercent: 100 }),
    cpuBaseMillis: autoscale.cpuMillis ?? cpuBaseMillisOf(template),
    memoryTargetBytes: memoryTargetBytesOf(autoscale, template),
  };
}

/** Returns the fractional replica count that meets the target exactly, ignoring `min` and `max`. */
export function fractionalReplicas(
  { concurrency, cpuPercent, cpuBaseMillis, memoryTargetBytes }: ScalingPolicy,
  load: Load,
): number {
  return Math.max(
    concurrency === undefined ? 0 : load.concurrency / concurrency,
    cpuPercent === undefined ? 0 : load.cpuMillis / ((cpuBaseMillis * cpuPercent) / 100),
    memoryTargetBytes === undefined ? 0 : (load.memoryBytes ?? 0) / memoryTargetBytes,
  );
}

export function isOverloaded(replicas: number, need: number): boolean {
  return need > replicas * tolerance;
}

export function requiredReplicas(policy: ScalingPolicy, load: Load): number {
  return clampActiveReplicas(policy, Math.ceil(fractionalReplicas(policy, load) - roundingError));
}

/** Returns the replica count at which an awake service settles under a sustained load. */
export function steadyStateReplicas(policy: ScalingPolicy, load: Load, current: number): number {
  const required = requiredReplicas(policy, load);
  return required < current || isOverloaded(current, fractionalReplicas(policy, load))
    ? required
    : current;
}
